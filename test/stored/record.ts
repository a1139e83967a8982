#!/usr/bin/env node
/** Lets the built checkout in the first argument write its samples to test/stored/VERSION, the second. `npm run release:pin` runs it. */
import { execFileSync } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { gzipSync } from "node:zlib";

import { makeScratch } from "../../lab/chaos/machine/scratch.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import type { ServerNode } from "../../lab/chaos/servers/cluster.ts";
import { filesIn } from "../../scripts/sources.mjs";
import type * as holdfast from "../../src/index.ts";
import {
  LOCK_MS,
  type Mode,
  MODES,
  optionsFor,
  placeOf,
  readKeys,
  type Sample,
  startServer,
} from "./sample.ts";

const [, , checkout = "", version = ""] = process.argv;
const folder = join("test", "stored", version);
const { createLocker } = (await import(
  pathToFileURL(join(checkout, "dist/index.js")).href
)) as typeof holdfast;

mkdirSync(folder, { recursive: true });
for (const mode of MODES) writeFileSync(join(folder, `${mode}.json`), JSON.stringify(await sampleOf(mode)));
recordRuns();

async function sampleOf(mode: Mode): Promise<Sample> {
  await using server = await startServer(mode);
  const locker = createLocker({ ...optionsFor(mode, server), owner: "recorder" });
  await locker.init();
  if (mode === "quorum") await useInLongerList(server);
  const released = await locker.acquire("{t}:released");
  await released.release();
  const long = { ttlMs: LOCK_MS };
  const held = await locker.acquire("{t}:held", long);
  const pair = await locker.acquire(["{t}:one", "{t}:two"], long);
  const reader = await locker.acquire("{t}:read", { ...long, shared: true });
  const permit = await locker.semaphore("{t}:pool", { permits: 2 }).acquire(long);
  // The keys are read while it is held, so they are what a crash leaves.
  const { holder, fence } = await locker.acquire("{t}:crashed", { ...long, note: "invoice 17" });
  await locker.oncePer("day", "{t}:finished", () => {});
  await locker.oncePer("day", "{t}:failed", (lease) => lease.release({ done: false }));
  const waiter = createLocker({ ...optionsFor(mode, server), owner: "waiter" });
  waiter.acquire("{t}:held", { waitMs: Infinity }).catch(() => {});
  await waitFor(() => held.extend().then(() => held.waiters > 0), { what: "the waiter has queued" });
  const tokens = {
    held: await held.detach(),
    pair: await pair.detach(),
    reader: await reader.detach(),
    permit: await permit.detach(),
  };
  // Every slot has a marker. Those of the first and the middle slot stand for the unused ones.
  const namesIn = (slot: unknown) => server.cli("CLUSTER", "GETKEYSINSLOT", Number(slot), 100);
  const names =
    mode === "cluster"
      ? (await Promise.all([0, 8_192, await server.cli("CLUSTER", "KEYSLOT", "t")].map(namesIn))).flat()
      : await server.cli("KEYS", "*");
  const keys = await readKeys(server, names as string[]);
  await Promise.all([locker, waiter].map((each) => each.close({ withinMs: 0 })));
  return {
    place: await placeOf(server),
    keys,
    tokens,
    releasedFence: released.fence,
    crashed: { holder, fence },
  };
}

/** A server stores the lists of nodes that it is part of. */
async function useInLongerList(server: ServerNode): Promise<void> {
  await using second = await startServer("quorum");
  const nodes = [server.url, second.url];
  await using locker = createLocker({ ...optionsFor("quorum", server), nodes, keyPrefix: "other:" });
  await locker.init({ force: true });
  await locker.using("job", () => {});
}

function recordRuns(): void {
  const run = (...args: string[]) =>
    execFileSync(process.execPath, [join(checkout, "dist/cli/main.js"), ...args]);
  const keep = (name: string, lines: Buffer) =>
    writeFileSync(join(folder, name), gzipSync(lines, { level: 9 }));
  keep("sim.jsonl.gz", run("sim", "--seed", "3", "--jsonl"));
  const out = makeScratch("stored");
  run("chaos", "--only", "flushed", "--seed", "1", "--out", out.folder);
  const [history = ""] = filesIn(".", ".jsonl", out.folder);
  keep("chaos.jsonl.gz", readFileSync(join(out.folder, history)));
  writeFileSync(join(folder, "summary.json"), readFileSync(join(out.folder, "summary.json")));
  out.remove();
}
