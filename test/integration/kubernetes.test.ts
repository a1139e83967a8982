/** docs/kubernetes.yaml without Kubernetes: its servers run, its probe agrees with `ok-to-stop`, and its page is true. */
import { readFileSync } from "node:fs";
import { join } from "node:path";

import { Redis } from "ioredis";
import { describe, expect, test } from "vitest";

import { createLocker, type LockerOptions } from "../../src/index.ts";
import { freePort } from "../../lab/chaos/machine/ports.ts";
import { waitFor, waitForValue } from "../../lab/chaos/machine/wait-for.ts";
import { hasChannelAcl } from "../../lab/chaos/servers/redis-binary.ts";
import { SERVER_PERMISSIONS } from "../../lab/chaos/servers/users.ts";
import { Redlock } from "../../src/integrations/redlock/index.ts";
import { FORGET_HORIZONS } from "../kernel/end-lock.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { runCli } from "../harness/cli.ts";
import { Container, type ContainerSpec, MANIFEST, readManifest, urlOf } from "../kubernetes/container.ts";
import { untilAtRest } from "../harness/server-facts.ts";
import { untilAllVote } from "../harness/fleet.ts";
import { makeScratch } from "../../lab/chaos/machine/scratch.ts";
import { clockShimEnv, clockShimUnavailable, NodeClock } from "../../lab/chaos/servers/node-clock.ts";

const cleanUp = afterEachTest();

const resources = readManifest();
const SPEC = resources.find(({ kind }) => kind === "StatefulSet")?.spec?.template?.spec
  .containers[0] as ContainerSpec;
const FILES = resources.find(({ kind }) => kind === "ConfigMap")?.data ?? {};
const PASSWORD = `a "b" $c #d`;
const HOUR_MS = 3_600_000;
const AT_ONCE = { MIN_UPTIME_S: "0" };

test("the page explains only lines that the manifest has, and each of its variables", () => {
  const [page, manifest] = [readFileSync("docs/kubernetes.md", "utf8"), readFileSync(MANIFEST, "utf8")];
  const explained = [...page.matchAll(/^\| `([^`]+)` +\|/gm)].map(([, line = ""]) => line);
  expect(explained.filter((line) => !manifest.includes(line))).toEqual([]);
  const needed = [
    "publishNotReadyAddresses: true",
    "maxUnavailable: 1",
    "podManagementPolicy: Parallel",
    "podAntiAffinity",
    "maxmemory-policy noeviction",
  ];
  expect(explained).toEqual(expect.arrayContaining([...needed, ...SPEC.env.map(({ name }) => name)]));
  expect(SERVER_PERMISSIONS.split(" ").filter((right) => !manifest.split(/\s+/).includes(right))).toEqual([]);
});

class Pods {
  readonly urls: string[];
  readonly #ports: readonly number[];
  readonly #spec: ContainerSpec;
  readonly #containers: Container[] = [];

  private constructor(ports: readonly number[], clock?: NodeClock) {
    const shim = Object.entries(clock === undefined ? {} : clockShimEnv(clock.controlFile));
    this.#spec = { ...SPEC, env: [...SPEC.env, ...shim.map(([name, value]) => ({ name, value }))] };
    this.#ports = ports;
    this.urls = ports.map((port) => urlOf(port, PASSWORD));
  }

  static async start(clock?: NodeClock): Promise<Pods> {
    const pods = new Pods(await Promise.all([freePort(), freePort(), freePort()]), clock);
    await Promise.all([0, 1, 2].map((index) => pods.restart(index)));
    expect(await pods.cli("init", "--yes")).toMatchObject({ code: 0 });
    return pods;
  }

  async restart(index = 0): Promise<void> {
    await this.#containers[index]?.[Symbol.asyncDispose]();
    const container = new Container(this.#spec, {
      port: this.#ports[index] ?? 0,
      files: FILES,
      password: PASSWORD,
    });
    cleanUp(() => container[Symbol.asyncDispose]());
    this.#containers[index] = container;
    await waitFor(async () => !(await container.probe()).out.includes("Could not connect"), {
      what: "the server listens",
      pollMs: 50,
    });
  }

  /** Of the first pod. */
  async probe(env: Record<string, string> = AT_ONCE): Promise<{ isReady: boolean; out: string } | undefined> {
    return this.#containers[0]?.probe(env);
  }

  cli(...args: string[]): ReturnType<typeof runCli> {
    return runCli([...args, "--nodes", this.urls.join()], { HOLDFAST_QUARANTINE_TTL_MS: "700" });
  }

  clients(): Redis[] {
    const clients = this.urls.map((url) => new Redis(url).on("error", () => {}));
    cleanUp(() => clients.forEach((client) => client.disconnect()));
    return clients;
  }

  options(more: object): LockerOptions {
    return { mode: "quorum", nodes: this.urls, quarantineTtlMs: 700, ...more };
  }
}

async function runOnce(pods: Pods, more: object): Promise<void> {
  await using locker = createLocker(pods.options(more));
  const [first] = pods.clients();
  await untilAllVote(locker);
  await locker.using("job", { waitMs: Infinity, ttlMs: 5_000 }, () =>
    untilAtRest({ cli: (command, ...args) => first!.call(command, ...args) }),
  );
}

async function runRedlock(pods: Pods, maxTtlMs: number, durationMs: number): Promise<void> {
  const redlock = new Redlock(pods.clients(), { retryCount: -1, holdfast: { maxTtlMs } });
  await redlock.acquire(["job"], durationMs);
}

describe.skipIf(!hasChannelAcl())("the manifest's servers", () => {
  test("keep their user over a restart, admit nobody else, and are ready once admitted and out of quarantine", async () => {
    const pods = await Pods.start();
    expect(await pods.probe({})).toEqual({ isReady: true, out: "ready" });
    await pods.restart();
    expect(await pods.probe()).toMatchObject({
      isReady: false,
      out: expect.stringContaining("no client has begun") as string,
    });
    expect(await pods.cli("ok-to-stop", "--wait", "1m")).toMatchObject({ code: 0 });
    expect(await pods.probe()).toMatchObject({ isReady: true });
    expect(await pods.probe({ MIN_UPTIME_S: "3600" })).toMatchObject({ isReady: false });
    expect(await pods.probe({ ...AT_ONCE, QUARANTINE_TTL_MS: "60s" })).toMatchObject({ isReady: false });
    expect((await pods.cli("doctor")).out).toMatch(/ok +eviction +noeviction/);
    const anonymous = await runCli(["doctor", "--nodes", pods.urls[0]?.replace(/\/\/.*@/, "//") ?? ""]);
    expect(anonymous.out).toContain("NOAUTH");
  });

  test.each([
    [
      "a cron job with a long quarantine",
      HOUR_MS,
      (pods: Pods) => runOnce(pods, { quarantineTtlMs: HOUR_MS }),
      {},
      [],
    ],
    [
      "a client without a guard",
      HOUR_MS,
      (pods: Pods) => runOnce(pods, { quarantineTtlMs: HOUR_MS, restartGuard: "trust" }),
      {},
      [],
    ],
    ["holdfast/redlock", HOUR_MS, (pods: Pods) => runRedlock(pods, HOUR_MS, 1_000), {}, []],
    ["a lock longer than any quarantine", HOUR_MS, (pods: Pods) => runRedlock(pods, 700, HOUR_MS), {}, []],
    [
      "a given TTL",
      2 * HOUR_MS,
      (pods: Pods) => runOnce(pods, { quarantineTtlMs: HOUR_MS }),
      { QUARANTINE_TTL_MS: String(2 * HOUR_MS) },
      ["--quarantine-ttl", "2h"],
    ],
  ])("the probe and ok-to-stop wait equally long for %s", async (_, ttlMs, use, env, flags) => {
    const pods = await Pods.start();
    await use(pods);
    await pods.restart();
    const commandMs = async (): Promise<number | undefined> => {
      const { out } = await pods.cli("ok-to-stop", "--json", ...flags);
      return (JSON.parse(out) as { nodes: { readyInMs: number | null }[] }).nodes[0]?.readyInMs ?? undefined;
    };
    const patience = { what: "the command sees a quarantine" };
    const before = await waitForValue(commandMs, patience);
    const probeMs = Number(
      /in quarantine for (\d+) ms/.exec((await pods.probe({ ...AT_ONCE, ...env }))?.out ?? "")?.[1],
    );
    const after = await waitForValue(commandMs, patience);
    expect(after).toBeGreaterThan(ttlMs / 2);
    expect(probeMs).toBeLessThanOrEqual(before);
    expect(probeMs).toBeGreaterThanOrEqual(after);
  });

  test.skipIf(clockShimUnavailable())(
    "the probe, ok-to-stop and doctor all see fences from a clock that was ahead",
    async () => {
      const { folder, remove } = makeScratch("clock");
      cleanUp(remove);
      const clock = new NodeClock(join(folder, "clock"));
      cleanUp(() => clock.close());
      clock.step(HOUR_MS);
      const pods = await Pods.start(clock);
      await runOnce(pods, { quarantineTtlMs: 10_000 });
      clock.step(-HOUR_MS);
      // Valkey 9 caches the wall clock, so a step shows with a delay.
      for (const client of pods.clients())
        await waitFor(async () => Number((await client.time())[0]) < Date.now() / 1_000 + 60, {
          what: "the server sees the right time",
        });
      const ahead = /its fences are \d+ ms ahead of its clock/;
      expect(await pods.probe()).toEqual({ isReady: false, out: expect.stringMatching(ahead) as string });
      expect(await pods.cli("ok-to-stop")).toMatchObject({
        code: 1,
        out: expect.stringMatching(ahead) as string,
      });
      expect((await pods.cli("doctor")).out).toContain("wait until its clock has caught up");
    },
  );

  test("the probe and ok-to-stop both overlook a client that is gone", async () => {
    const pods = await Pods.start();
    await runOnce(pods, { quarantineTtlMs: HOUR_MS });
    // As 10 minutes later.
    for (const client of pods.clients()) await client.call(...FORGET_HORIZONS);
    await pods.restart();
    expect(await pods.cli("ok-to-stop", "--wait", "1m", "--seen-within", "0")).toMatchObject({ code: 0 });
    expect(await pods.probe({ ...AT_ONCE, SEEN_WITHIN_S: "0" })).toMatchObject({ isReady: true });
    expect(await pods.probe()).toMatchObject({ isReady: false });
  });
});
