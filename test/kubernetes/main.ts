#!/usr/bin/env node
/**
 * `npm run test:kubernetes [-- SERVERS]`: rolls and drains docs/kubernetes.yaml under the real controllers, and counts what that costs a
 * service. Then it repeats both with a PING probe, which must take several servers out at once. Whether that fails a call is chance.
 */
import { spawnSync } from "node:child_process";
import { monitorEventLoopDelay } from "node:perf_hooks";

import { createLocker } from "../../src/index.ts";
import { freePort } from "../../lab/chaos/machine/ports.ts";
import { sleep, waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { startLoad, startRedlockLoad } from "../harness/steady-load.ts";
import { MANIFEST, readManifest, urlOf } from "./container.ts";
import { ControlPlane, PROGRAMS } from "./control-plane.ts";
import { Kubelet, type Pod } from "./kubelet.ts";

const PASSWORD = "secret";
/** The default. */
const TTL_MS = 10_000;
const REDLOCK_QUARANTINE_MS = 60_000;
const PING = ["sh", "-c", '[ "$(redis-cli --user holdfast ping)" = PONG ]'];
const PATIENCE = { timeoutMs: 900_000, pollMs: 2_000 };

interface Site {
  readonly plane: ControlPlane;
  readonly size: number;
}

interface Outcome {
  /** Failed calls and lost leases. */
  readonly cost: number;
  /** The most servers that had no vote for the locker at one time. */
  readonly mostOut: number;
}

const OPERATIONS = {
  async rollout(site: Site): Promise<void> {
    await site.plane.kubectl("rollout restart statefulset/holdfast");
    await settled(site);
  },
  /** As in an upgrade of the cluster: each host is drained as soon as the one before is empty. */
  async drain(site: Site): Promise<void> {
    for (const host of await hostsOf(site)) {
      await site.plane.kubectl(`drain ${host} --timeout=15m`);
      await site.plane.kubectl(`uncordon ${host}`);
    }
    await settled(site);
  },
};

async function podsOf({ plane }: Site): Promise<Pod[]> {
  return (await plane.get<{ items: Pod[] }>("pods")).items;
}

async function hostsOf(site: Site): Promise<string[]> {
  const hosts = new Set((await podsOf(site)).flatMap(({ spec }) => spec.nodeName ?? []));
  if (hosts.size !== site.size) throw new Error(`${site.size} pods are on ${hosts.size} hosts`);
  return [...hosts];
}

async function settled({ plane, size }: Site): Promise<void> {
  const isSettled = async (): Promise<boolean> => {
    const { metadata, status } =
      await plane.get<Record<"metadata" | "status", Record<string, unknown>>>("statefulset holdfast");
    const isCurrent = status["observedGeneration"] === metadata["generation"];
    return isCurrent && status["readyReplicas"] === size && status["updatedReplicas"] === size;
  };
  await waitFor(isSettled, { what: "all pods are ready", ...PATIENCE });
}

/** The first host is so much larger that the scheduler would put every pod on it, if the manifest let it. */
async function addHosts({ plane, size }: Site): Promise<void> {
  const items = Array.from({ length: size + 1 }, (_, index) => {
    const allocatable =
      index === 0 ? { cpu: "64", memory: "256Gi", pods: "99" } : { cpu: "1", memory: "1Gi", pods: "99" };
    const name = `host-${index}`;
    const metadata = { name, labels: { "kubernetes.io/hostname": name } };
    return { apiVersion: "v1", kind: "Node", metadata, status: { allocatable, capacity: allocatable } };
  });
  await plane.kubectl("create -f -", { apiVersion: "v1", kind: "List", items });
}

async function install({ plane, size }: Site, probe: readonly string[] | undefined): Promise<void> {
  await plane.kubectl(`create secret generic holdfast --from-literal=password=${PASSWORD}`);
  if (probe === undefined) await plane.kubectl(`apply -f ${MANIFEST}`);
  else {
    const items = readManifest();
    for (const { spec } of items)
      if (spec?.template) spec.template.spec.containers[0].readinessProbe.exec.command = probe;
    await plane.kubectl("apply -f -", { apiVersion: "v1", kind: "List", items });
  }
  await plane.kubectl(`scale statefulset holdfast --replicas=${size}`);
}

async function trial(
  operation: keyof typeof OPERATIONS,
  size: number,
  probe?: readonly string[],
): Promise<Outcome> {
  await using plane = new ControlPlane();
  const site = { plane, size };
  await plane.start();
  await addHosts(site);
  await install(site, probe);
  const ports = await Promise.all(Array.from({ length: size }, () => freePort()));
  await using _kubelet = new Kubelet(plane, ports);
  const urls = ports.map((port) => urlOf(port, PASSWORD));
  await using locker = createLocker({ mode: "quorum", nodes: urls });
  await waitFor(() => locker.nodes().every(({ state }) => state === "quarantined" || state === "admitted"), {
    what: "all servers reply",
    ...PATIENCE,
  });
  await locker.init();
  await settled(site);
  const before = new Set((await podsOf(site)).map(({ metadata }) => metadata.uid));

  const loads = [
    await startLoad(locker, TTL_MS),
    await startRedlockLoad(urls, TTL_MS, REDLOCK_QUARANTINE_MS),
  ];
  const delay = monitorEventLoopDelay({ resolution: 100 });
  delay.enable();
  let mostOut = 0;
  using _sampling = setInterval(() => {
    mostOut = Math.max(mostOut, locker.nodes().filter(({ state }) => state !== "admitted").length);
  }, 100);
  const began = performance.now();
  await OPERATIONS[operation](site);
  const seconds = Math.round((performance.now() - began) / 1_000);
  await sleep(TTL_MS); // A lease that the last step has cost ends within this time.
  const costs = await Promise.all(loads.map((load) => load.stop()));
  delay.disable();

  await hostsOf(site);
  if ((await podsOf(site)).some(({ metadata }) => before.has(metadata.uid)))
    throw new Error("a pod was not replaced");
  const [failed, lost] = [
    costs.flatMap((cost) => cost.failedCalls),
    costs.flatMap((cost) => cost.lostLeases),
  ];
  const kind = probe === undefined ? "the manifest's probe" : "a PING probe";
  console.log(
    `${operation} of ${size} with ${kind}: ${seconds} s, ${mostOut} out at once, ${failed.length} failed calls, ${lost.length} of 4 leases lost`,
  );
  // A stalled machine also costs leases. It excuses none, but shows where to look.
  console.log(`  the clients' longest pause: ${(delay.max / 1e9).toFixed(1)} s`);
  if (probe === undefined) for (const text of new Set([...failed, ...lost])) console.log(`  ${text}`);
  return { cost: failed.length + lost.length, mostOut };
}

async function main(size: number): Promise<number> {
  if (size !== 3 && size !== 5)
    throw new RangeError(`the number of servers must be 3 or 5, got ${process.argv[2]}`);
  const missing = PROGRAMS.filter((program) => spawnSync(program, ["--help"]).error !== undefined);
  if (missing.length > 0) {
    console.log(
      `not run: the PATH lacks ${missing.join(", ")}. conda-forge has them in etcd, kubernetes-server and kubernetes-client`,
    );
    return 2;
  }
  let isRight = true;
  for (const operation of ["rollout", "drain"] as const) {
    const [own, ping] = await Promise.all([trial(operation, size), trial(operation, size, PING)]);
    isRight &&= own.cost === 0 && own.mostOut === 1 && ping.mostOut > 1;
  }
  console.log(
    isRight
      ? "passed"
      : "FAILED: the manifest's probe must cost nothing and take out one server at a time, and a PING probe several",
  );
  return isRight ? 0 : 1;
}

process.exitCode = await main(Number(process.argv[2] ?? 3));
