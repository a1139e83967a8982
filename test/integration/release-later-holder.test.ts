/** `holdfast release` leaves a lock alone if it changed hands after it was shown to the operator. */
import { describe, expect, test } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { createLocker } from "../../src/index.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { runCli } from "../harness/cli.ts";
import { startFleet } from "../harness/fleet.ts";
import { hasTmux, openScreen } from "../harness/screen.ts";

const cleanUp = afterEachTest();
/** Long enough for a busy machine. */
const PATIENCE_MS = 5_000;

async function start() {
  const cluster = await startFleet(1);
  cleanUp(() => cluster.stop());
  const [first, second, operator] = ["first", "second", "operator"].map((owner) =>
    createLocker({ mode: "single", nodes: cluster.urls, ttlMs: 60_000, nodeTimeoutMs: PATIENCE_MS, owner }),
  ) as [ReturnType<typeof createLocker>, ReturnType<typeof createLocker>, ReturnType<typeof createLocker>];
  for (const locker of [first, second, operator]) cleanUp(() => locker.close({ withinMs: 0 }));
  await Promise.all([first, second, operator].map((locker) => locker.ready()));
  const env = { HOLDFAST_NODES: cluster.urls.join(","), HOLDFAST_NODE_TIMEOUT_MS: String(PATIENCE_MS) };
  return { env, cluster, first, second, operator };
}

describe("a shared lock", () => {
  test.skipIf(!hasTmux).each([["doc"], ["--prefix do"]])(
    "release %s keeps a reader that joined after the confirmation prompt",
    async (which) => {
      const { env, first, second } = await start();
      const seen = await first.acquire("doc", { shared: true });
      const screen = await openScreen(200, 20, env, cleanUp);
      screen.holdfast("release", which, "--force");
      await screen.reads("[y/N]");
      await seen.release();
      const later = await second.acquire("doc", { shared: true });
      screen.type("y", "Enter");
      await screen.reads(/1 reader came later, and stays/);
      expect(await later.verify()).toBe("held");
      expect(await first.tryAcquire("doc")).toBeUndefined();
    },
  );

  test("release --force removes all current readers, so that a writer can acquire", async () => {
    const { env, first, second, operator } = await start();
    const readers = await Promise.all([first, second].map((each) => each.acquire("doc", { shared: true })));
    const { holder } = await operator.inspect("doc");
    const { code, out } = await runCli(["release", "doc", "--force", "--yes", "--json"], env);
    expect([code, JSON.parse(out)]).toEqual([0, { key: "doc", outcome: "released", holder }]);
    for (const reader of readers) expect(await reader.verify()).toBe("lost");
    expect(await operator.tryAcquire("doc")).toBeDefined();
  });
});

test.skipIf(!hasTmux)(
  "release keeps another library's lock that was re-acquired with the same value",
  async () => {
    const { env, cluster, operator } = await start();
    const lock = (ttlMs: number) => cluster.nodes[0]?.cli("SET", "job", "locked", "PX", ttlMs);
    await lock(600_000);
    const screen = await openScreen(200, 20, env, cleanUp);
    screen.holdfast("release", "job", "--force");
    await screen.reads("[y/N]");
    await lock(1_200_000);
    screen.type("y", "Enter");
    await screen.reads("left as it is");
    expect(await operator.inspect("job")).toMatchObject({ holder: "locked" });
    // A slow reply can make the lock look like a new one.
    const isTaken = async () => (await runCli(["release", "job", "--force", "--yes"], env)).code === 0;
    await waitFor(isTaken, { what: "the lock that was shown is taken" });
    expect((await operator.inspect("job")).holder).toBeUndefined();
  },
);
