/** Stands in for the kubelets of all hosts: runs each scheduled pod's container, reports what its probe says, and ends it with the pod. */
import { sleep } from "../../lab/chaos/machine/wait-for.ts";
import { Container, type ContainerSpec } from "./container.ts";
import type { ControlPlane } from "./control-plane.ts";

export interface Pod {
  readonly metadata: { readonly name: string; readonly uid: string; readonly deletionTimestamp?: string };
  readonly spec: {
    readonly nodeName?: string;
    readonly containers: readonly [ContainerSpec];
    readonly volumes: readonly [{ configMap: { name: string } }];
  };
}

const POLL_MS = 1_000;
/** About what a real pod takes if its image is on the host. */
const START_MS = 2_000;

export class Kubelet implements AsyncDisposable {
  readonly #plane: ControlPlane;
  /** By the pod's ordinal. */
  readonly #ports: readonly number[];
  readonly #running = new Map<string, Promise<void>>();
  #live = new Set<string>();
  #isStopped = false;
  /** Rejects if a pod cannot be run. */
  readonly #watching: Promise<void>;

  constructor(plane: ControlPlane, ports: readonly number[]) {
    this.#plane = plane;
    this.#ports = ports;
    this.#watching = this.#watch();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isStopped = true;
    await this.#watching;
    this.#live.clear();
    await Promise.all(this.#running.values());
  }

  async #watch(): Promise<void> {
    for (; !this.#isStopped; await sleep(POLL_MS)) {
      const { items } = await this.#plane.get<{ items: Pod[] }>("pods");
      const live = items.filter(({ spec, metadata }) => spec.nodeName && !metadata.deletionTimestamp);
      this.#live = new Set(live.map(({ metadata }) => metadata.uid));
      for (const pod of live)
        if (!this.#running.has(pod.metadata.uid)) this.#running.set(pod.metadata.uid, this.#run(pod));
    }
  }

  async #run({ metadata: { name, uid }, spec }: Pod): Promise<void> {
    const [own] = spec.containers;
    const { data: files } = await this.#plane.get<{ data: Record<string, string> }>(
      `configmap ${spec.volumes[0].configMap.name}`,
    );
    const secret = own.env.find(({ valueFrom }) => valueFrom)?.valueFrom?.secretKeyRef ?? {
      name: "",
      key: "",
    };
    const { data } = await this.#plane.get<{ data: Record<string, string> }>(`secret ${secret.name}`);
    const password = Buffer.from(data[secret.key] ?? "", "base64").toString();
    await this.#report(name, false);
    await sleep(START_MS);
    {
      const port = this.#ports[Number(name.split("-").at(-1))] ?? 0;
      await using container = new Container(own, { port, files, password });
      const { periodSeconds, timeoutSeconds } = own.readinessProbe;
      for (let wasReady = false; this.#live.has(uid); await sleep(periodSeconds * 1_000)) {
        const { isReady } = await container.probe({}, timeoutSeconds * 1_000);
        if (isReady !== wasReady) await this.#report(name, isReady);
        wasReady = isReady;
      }
    }
    if (!this.#isStopped)
      await this.#plane.kubectl(`delete pod ${name} --force --grace-period=0 --wait=false`);
  }

  async #report(name: string, isReady: boolean): Promise<void> {
    const ready = {
      type: "Ready",
      status: isReady ? "True" : "False",
      lastTransitionTime: new Date().toISOString(),
    };
    const patch = JSON.stringify({ status: { phase: "Running", conditions: [ready] } });
    await this.#plane.kubectl(`patch pod ${name} --subresource=status --type=merge -p ${patch}`);
  }
}
