/** `holdfast run` in a terminal, where the command shares its process group: control keys and child processes. */
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { describe, expect, test } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { startCli } from "../harness/cli.ts";
import { startFleet } from "../harness/fleet.ts";
import { hasTmux, openScreen } from "../harness/screen.ts";

const cleanUp = afterEachTest();
const writes = (book: string) => `while :; do echo $HOLDFAST_FENCE >> ${book}; sleep 0.02; done`;

/** A command in a terminal that starts another process, which writes its fence again and again. */
async function start() {
  const cluster = await startFleet(1);
  cleanUp(() => cluster.stop());
  const folder = mkdtempSync(join(tmpdir(), "holdfast-terminal-"));
  cleanUp(() => rmSync(folder, { recursive: true }));
  const book = join(folder, "book");
  const env = { HOLDFAST_NODES: cluster.urls.join(","), HOLDFAST_NODE_TIMEOUT_MS: "1500" };
  const screen = await openScreen(100, 20, env, cleanUp);
  const flags = ["--key", "job", "--ttl", "5s", "--grace", "1s", "--wait", "60s"];
  const script = `(trap '' TERM INT HUP TSTP; ${writes(book)}) & wait`;
  screen.holdfast("run", ...flags, "--", "sh", "-c", `"${script.replaceAll("$", "\\$")}"`);
  await waitFor(() => fences(book).length > 0, { what: "it writes" });
  const next = () =>
    startCli(
      cleanUp,
      [
        "run",
        ...flags,
        "--",
        "sh",
        "-c",
        `for i in 1 2 3 4 5 6 7 8 9 10; do echo $HOLDFAST_FENCE >> ${book}; sleep 0.02; done`,
      ],
      env,
    ).end();
  return { screen, next, fences: () => fences(book) };
}

function fences(book: string): readonly number[] {
  try {
    return readFileSync(book, "utf8").trim().split("\n").map(Number);
  } catch {
    return [];
  }
}

describe.skipIf(!hasTmux)("holdfast run in a terminal", () => {
  test.each([
    ["Ctrl-Z", "C-z"],
    ["Ctrl-C", "C-c"],
  ])("after %s, no child of the command runs alongside the next holder", async (_, key) => {
    const { screen, next, fences: written } = await start();
    screen.type(key);
    expect((await next()).code).toBe(0);
    expect(written()).toEqual(written().toSorted((one, other) => one - other));
    expect(new Set(written()).size).toBe(2);
  });
});

test.skipIf(!hasTmux)("Ctrl-C at a confirmation prompt exits with 130", async () => {
  const cluster = await startFleet(1);
  cleanUp(() => cluster.stop());
  const screen = await openScreen(100, 30, { HOLDFAST_NODES: cluster.urls.join(",") }, cleanUp);
  screen.holdfast("init");
  await screen.reads("[y/N]");
  screen.type("C-c");
  await screen.shows(({ text }) => text.trimEnd().endsWith("ready$"), "the shell is back");
  screen.type("echo code $?", "Enter");
  await screen.reads("code 130");
});
