/** `watch` in a real terminal (tmux), at several sizes and while it is resized. */
import { describe, expect, test } from "vitest";

import { createLocker } from "../../src/index.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { hasTmux, openScreen } from "../harness/screen.ts";

const cleanUp = afterEachTest();
const servers = serversFor(cleanUp);
describe.skipIf(!hasTmux)("holdfast watch", () => {
  test.for([
    [80, 24],
    [200, 50],
    [40, 12],
    [23, 30],
  ] as const)("at %i×%i, watch redraws in place without leaving old frames", async ([columns, rows]) => {
    const cluster = await servers(3);
    await using locker = createLocker({ mode: "quorum", nodes: cluster.urls, ttlMs: 30_000 });
    await locker.init();
    const screen = await openScreen(columns, rows, { HOLDFAST_NODES: cluster.urls.join(",") }, cleanUp);
    screen.holdfast("watch", "account", "--every", "50ms");
    await screen.shows(({ inked }) => inked.startsWith("accountfree"), "it is free");
    for (let turn = 0; turn < 3; turn++) {
      const lease = await locker.acquire("account");
      const held = `heldby${lease.holder}for`;
      await screen.shows(({ inked }) => inked.includes(held), "it is held");
      // Exactly one frame: the previous one was erased.
      expect(screen.inked.split("heldby")).toHaveLength(2);
      for (const node of rows > 20 ? cluster.nodes : [])
        expect(screen.inked).toContain(`127.0.0.1:${node.port}`);
      await lease.release();
      await screen.shows(({ inked }) => inked.startsWith("accountfree"), "it is free again");
    }
    screen.type("C-c");
    await screen.shows(({ text }) => text.trimEnd().endsWith("ready$"), "the shell is back");
    // The last frame is printed once, below the command line.
    expect(screen.inked.split("accountfree")).toHaveLength(2);
  });

  test("watch redraws to fit when the terminal is resized", async () => {
    const cluster = await servers(3);
    await using locker = createLocker({ mode: "quorum", nodes: cluster.urls, ttlMs: 30_000 });
    await locker.init();
    await using lease = await locker.acquire("account", { owner: "a-rather-long-owner-name-of-a-process" });
    const screen = await openScreen(200, 50, { HOLDFAST_NODES: cluster.urls.join(",") }, cleanUp);
    // With this interval, only the resize can cause a redraw.
    screen.holdfast("watch", "account", "--every", "10m");
    for (const [columns, rows] of [
      [200, 50],
      [80, 24],
      [60, 24],
      [30, 40],
      [120, 30],
      [200, 50],
    ] as const) {
      screen.resize(columns, rows);
      const isWhole = ({ inked }: { readonly inked: string }): boolean =>
        inked.startsWith(`accountheldby${lease.holder}for`) &&
        inked.split("heldby").length === 2 &&
        cluster.nodes.every(({ port }) => inked.split(`127.0.0.1:${port}`).length === 2);
      await screen.shows(isWhole, `it is whole in ${columns} columns`);
    }
    screen.resize(50, 3);
    await screen.shows(({ text }) => /\(\d+ more lines\)\n*$/.test(text), "what does not fit is said");
  });

  test("watch redraws its screen after Ctrl-Z and fg", async () => {
    const cluster = await servers(3);
    await using locker = createLocker({ mode: "quorum", nodes: cluster.urls, ttlMs: 30_000 });
    await locker.init();
    const screen = await openScreen(80, 24, { HOLDFAST_NODES: cluster.urls.join(",") }, cleanUp);
    // With this interval, only resuming can cause a redraw.
    screen.holdfast("watch", "account", "--every", "10m");
    await screen.shows(({ inked }) => inked.startsWith("accountfree"), "it is there");
    const before = screen.text;
    screen.type("C-z");
    await screen.reads("ready$");
    screen.type("fg", "Enter");
    await screen.shows(({ text }) => text === before, "it is as before");
  });

  test("watch escapes terminal control sequences in a lock's value", async () => {
    const cluster = await servers(1);
    await cluster.nodes[0]?.cli("SET", "account", "evil\u001b[2J\u001b[H\nowned", "PX", 60_000);
    const screen = await openScreen(80, 24, { HOLDFAST_NODES: cluster.urls.join(",") }, cleanUp);
    screen.holdfast("watch", "account", "--every", "50ms");
    await screen.shows(
      ({ inked }) => inked.startsWith("accountheldbyevil\\x1b[2J\\x1b[H\\x0aowned"),
      "as it is",
    );
  });

  test("Ctrl-C exits watch at once, even if no node answers", async () => {
    const cluster = await servers(3);
    for (const node of cluster.nodes) node.pause();
    cleanUp(() => cluster.nodes.forEach((node) => node.resume()));
    // It would wait twice as long for a node that hangs.
    const env = { HOLDFAST_NODES: cluster.urls.join(","), HOLDFAST_CONNECT_TIMEOUT_MS: "60000" };
    const screen = await openScreen(80, 24, env, cleanUp);
    screen.holdfast("watch", "account;", "echo", "ended with $?");
    await screen.shows(({ inked }) => inked.startsWith("accountaskingthenodes"), "it asks");
    screen.type("C-c");
    await screen.shows(({ text }) => text.includes("ended with 130"), "it has ended");
  });
});
