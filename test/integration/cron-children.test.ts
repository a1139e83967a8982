/** node-cron tasks that are files, whose child process dies or stops waiting, and coordinators behind a wrapper. */
import type { ChildProcess } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import cron, { type ScheduledTask } from "node-cron";
import { afterAll, beforeAll, expect, test } from "vitest";

import { createLocker, type Locker, type Locks } from "../../src/index.ts";
import type { Cluster } from "../../lab/chaos/servers/cluster.ts";
import { type RunCoordinator, runCoordinator } from "../../src/integrations/plugins/node-cron.ts";
import { startFleet } from "../harness/fleet.ts";

const LEASE_MS = 600_000;
const FOREVER = { waitMs: Infinity };
const logger = { info() {}, warn() {}, error() {}, debug() {} };

let cluster: Cluster;
let folder: string;
let mine: Locker;
let theirs: Locker;

beforeAll(async () => {
  cluster = await startFleet(1);
  folder = mkdtempSync(join(tmpdir(), "cron-"));
  const options = { mode: "single", nodes: cluster.urls, nodeTimeoutMs: 3_000 } as const;
  [mine, theirs] = [createLocker(options), createLocker(options)];
});
afterAll(async () => {
  await Promise.all([mine, theirs].map((locker) => locker.close({ withinMs: 0 })));
  rmSync(folder, { recursive: true });
  await cluster.stop();
});

function fileTask(name: string, code: string, coordinator: RunCoordinator): ScheduledTask {
  const file = join(folder, `${name}.mjs`);
  writeFileSync(file, `export async function task() { ${code} }`);
  const options = { name, logger, distributed: true, distributedLease: LEASE_MS, startTimeout: 120_000 };
  return cron.createTask("* * * * * *", file, { ...options, noOverlap: true, runCoordinator: coordinator });
}

/** Not `destroy`, which can kill the child before its reply and then time out. */
function kill(task: ScheduledTask): void {
  (task as unknown as { readonly forkProcess: ChildProcess }).forkProcess.kill();
}

/** The time of the occurrence that the task's next such event is about. */
function next(task: ScheduledTask, event: Parameters<ScheduledTask["once"]>[0]): Promise<string> {
  return new Promise((resolve) => task.once(event, ({ date }) => resolve(date.toISOString())));
}

test.each([
  ["fails", "process.exit(1)"],
  ["exits", "process.exit(0)"],
  ["terminated", 'process.kill(process.pid, "SIGTERM")'],
  ["killed", 'process.kill(process.pid, "SIGKILL")'],
])(
  "if a cron child process ends mid-run (%s), later occurrences can run but the same occurrence can't",
  async (name, end) => {
    const code = `await new Promise((sent) => process.send({}, sent)); ${end}; await new Promise(() => {});`;
    const task = fileTask(name, code, runCoordinator(mine));
    const started = next(task, "execution:started");
    await task.start();
    const date = await started;
    await theirs.whenFree(`${name}:running`, FOREVER);
    const other = runCoordinator(theirs);
    expect(await other.shouldRun(`${name}:${date}`, LEASE_MS)).toBe(false);
    const later = new Date(Date.parse(date) + 1_000).toISOString();
    expect(await other.shouldRun(`${name}:${later}`, LEASE_MS)).toBe(true);
  },
);

test("a cron task stays locked until its child process finishes the run, even if a wrapper drops onComplete", async () => {
  const inner = runCoordinator(mine);
  const flag = join(folder, "may-end");
  const code = `const { existsSync } = await import("node:fs");
    while (!existsSync(${JSON.stringify(flag)})) await new Promise((go) => setTimeout(go, 10));`;
  const task = fileTask("living", code, { shouldRun: (key, ms) => inner.shouldRun(key, ms) });
  const started = next(task, "execution:started");
  await task.start();
  await started;
  expect(await runCoordinator(theirs).shouldRun("living:2026-01-01T00:00:00.000Z", 3_600_000)).toBe(false);
  const finished = next(task, "execution:finished");
  writeFileSync(flag, "");
  await finished;
  expect(await theirs.whenFree("living:running", FOREVER)).toBe(true);
  kill(task);
});

test.concurrent.each(["task", "occurrence"])(
  "if a cron child times out while the %s lock is being acquired, another machine can run the occurrence",
  async (slow) => {
    const name = `slow-${slow}`;
    const claims: Promise<unknown>[] = [];
    // The grant reaches the coordinator only after the child has given up.
    const oncePer = ((...[period, key, , job]: Parameters<Locks["oncePer"]>) => {
      if (key.endsWith(":running") !== (slow === "task")) return mine.oncePer(period, key, job);
      const claim = mine.oncePer(period, key, (lease) => stopped.then(() => job(lease)));
      claims.push(claim);
      return claim;
    }) as Locks["oncePer"];
    const task = fileTask(
      name,
      "",
      runCoordinator({ oncePer, whenFree: (...args) => mine.whenFree(...args) }),
    );
    const skipped = next(task, "execution:skipped");
    const stopped = skipped.then(() => kill(task));
    await task.start();
    await stopped;
    await Promise.all(claims);
    await theirs.whenFree(`${name}:running`, FOREVER);
    expect(await runCoordinator(theirs).shouldRun(`${name}:${await skipped}`, LEASE_MS)).toBe(true);
  },
);

test("if a wrapper drops onComplete, an in-process cron task stays locked only for its distributedLease", async () => {
  const inner = runCoordinator(mine);
  const wrapper = { shouldRun: (key: string, ms: number) => inner.shouldRun(key, ms) };
  const options = {
    name: "wrapped",
    logger,
    distributed: true,
    distributedLease: 2_000,
    runCoordinator: wrapper,
  };
  const task = cron.schedule("* * * * * *", () => {}, options);
  await next(task, "execution:finished");
  await task.destroy();
  expect(await theirs.whenFree("wrapped:running", FOREVER)).toBe(true);
});

test("without a wrapper, distributedLease doesn't limit how long the first cron run holds its lock", async () => {
  const limits: unknown[] = [];
  const oncePer = ((...[period, key, options, job]: Parameters<Locks["oncePer"]>) => {
    limits.push(options?.maxHoldMs);
    return mine.oncePer(period, key, options, job);
  }) as Locks["oncePer"];
  const coordinator = runCoordinator({ oncePer, whenFree: (...args) => mine.whenFree(...args) });
  const options = { name: "direct", logger, distributed: true, runCoordinator: coordinator };
  const task = cron.schedule("* * * * * *", () => {}, options);
  await next(task, "execution:finished");
  await task.destroy();
  expect(new Set(limits)).toEqual(new Set([undefined]));
});
