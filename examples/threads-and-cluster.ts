/** Each process and worker thread needs its own locker. Mode "memory" would not exclude other threads. */
import { isMainThread, threadId, Worker } from "node:worker_threads";

import { createLocker, loadConfig } from "holdfast";

/** Runs once in each thread of each process. */
async function work(): Promise<void> {
  // The owner is the name that others see in errors and in `holdfast list`.
  const locker = createLocker({ ...loadConfig(), owner: `${process.pid}:thread-${threadId}` });
  for (let times = 0; times < 5; times++) await locker.using("counter", { waitMs: 30_000 }, increment);
  await locker.close();
}

// From here on: two processes with two threads each, and a counter in a file.
import cluster from "node:cluster";
import { once } from "node:events";
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

const self = fileURLToPath(import.meta.url);
const file = (process.env["COUNTER"] ??= join(await mkdtemp(join(tmpdir(), "counter-")), "counter"));

if (!isMainThread) await work();
else if (cluster.isPrimary) {
  await writeFile(file, "0");
  cluster.setupPrimary({ exec: self });
  await Promise.all([cluster.fork(), cluster.fork()].map((each) => once(each, "exit")));
  console.log(`2 processes with 2 threads each counted to ${await readFile(file, "utf8")}`);
  await rm(join(file, ".."), { recursive: true });
} else {
  await Promise.all([new Worker(self), new Worker(self)].map((thread) => once(thread, "exit")));
  process.disconnect?.();
}

async function increment(): Promise<void> {
  const before = Number(await readFile(file, "utf8"));
  await writeFile(file, String(before + 1)); // Without the lock, another thread would have read the same number.
}
