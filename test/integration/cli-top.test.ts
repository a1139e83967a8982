/** `holdfast top` in a real terminal (if tmux is installed), and without one. */
import { describe, expect, test } from "vitest";

import { createLocker } from "../../src/index.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { startCli } from "../harness/cli.ts";
import { startFleet } from "../harness/fleet.ts";
import { hasTmux, openScreen } from "../harness/screen.ts";

const cleanUp = afterEachTest();

describe.skipIf(!hasTmux)(`holdfast top in a terminal${hasTmux ? "" : " (not run: no tmux)"}`, () => {
  test.each([
    [80, 24],
    [200, 50],
  ])(
    "at %ix%i, top filters, inspects and releases locks, follows node failures and restores the screen",
    async (columns, rows) => {
      const cluster = await startFleet(3);
      cleanUp(() => cluster.stop());
      const locker = createLocker({
        mode: "quorum",
        nodes: cluster.urls,
        owner: "web-3:812",
        ttlMs: 600_000,
      });
      cleanUp(() => locker.close({ withinMs: 0 }));
      await locker.ready();
      const [stuck, other] = [await locker.acquire("stuck"), await locker.acquire("other")];
      const env = { HOLDFAST_NODES: cluster.urls.join(","), HOLDFAST_NODE_TIMEOUT_MS: "5000" };
      const screen = await openScreen(columns, rows, env, cleanUp);
      screen.holdfast("top", "--every", "200ms;", "echo", "code $?");
      await screen.reads(/ stuck +web-3:812/);
      await screen.reads("3 of 3 nodes may vote  2 locks");
      expect(screen.text.includes(String(stuck.fence))).toBe(columns >= 100);

      screen.type("/", "s", "t", "u", "Enter");
      await screen.reads(/^(?!.*other)/s);
      screen.type("Enter");
      await screen.reads(`holder       ${stuck.holder}`);
      screen.resize(100, 30);
      await screen.reads(String(stuck.fence));
      screen.type("Escape");
      await screen.reads("> stuck");
      screen.type("r");
      await screen.reads("Release stuck, held by web-3:812? y or n");
      screen.type("n");
      await screen.reads("left as it is");
      expect(await stuck.verify()).toBe("held");
      screen.type("r");
      await screen.reads("y or n");
      screen.type("y");
      await screen.reads("stuck: released");
      expect([await stuck.verify(), await other.verify()]).toEqual(["lost", "held"]);

      await cluster.nodes[0]?.kill();
      await screen.reads("2 of 3 nodes may vote");
      cluster.nodes[1]?.pause();
      await screen.reads("NO QUORUM");
      cluster.nodes[1]?.resume();
      await screen.reads("2 of 3 nodes may vote");
      screen.type("q");
      await screen.reads(/^ready\$ .* top .*\s+code 0\s+ready\$/s);
    },
  );

  test("top reports NO QUORUM if all nodes are down, and exits on Ctrl-C", async () => {
    const env = { HOLDFAST_NODES: "redis://127.0.0.1:1,redis://127.0.0.1:2,redis://127.0.0.1:3" };
    const screen = await openScreen(80, 24, env, cleanUp);
    screen.holdfast("top;", "echo", "code $?");
    await screen.reads("NO QUORUM: 0 of 3 nodes may vote");
    await screen.reads(/127\.0\.0\.1:1 +unreachable +.*ECONNREFUSED/);
    screen.type("C-c");
    await screen.reads("code 0");
  });
});

test("top suggests holdfast list when there is no terminal", async () => {
  const cli = startCli(cleanUp, ["top"], { HOLDFAST_NODES: "redis://127.0.0.1:1" });
  expect(await cli.end()).toMatchObject({ code: 2, err: expect.stringContaining("holdfast list") });
});
