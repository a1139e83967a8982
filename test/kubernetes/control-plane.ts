/** A real Kubernetes control plane on the loopback address: etcd, the API server, the scheduler, and the controllers that pace pods. */
import { type ChildProcess, execFile, spawn } from "node:child_process";
import { generateKeyPairSync, randomUUID } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";

import { diesWithUs, kill, killWhenWeExit } from "../../lab/chaos/machine/mortality.ts";
import { freePort } from "../../lab/chaos/machine/ports.ts";
import { makeScratch } from "../../lab/chaos/machine/scratch.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";

export const PROGRAMS: readonly string[] = [
  "etcd",
  "kube-apiserver",
  "kube-controller-manager",
  "kube-scheduler",
  "kubectl",
];

export class ControlPlane implements AsyncDisposable {
  readonly #scratch = makeScratch("kubernetes");
  readonly #config = join(this.#scratch.folder, "config");
  readonly #processes: ChildProcess[] = [];

  async start(): Promise<void> {
    const [etcd, peer, api] = [
      `http://127.0.0.1:${await freePort()}`,
      `http://127.0.0.1:${await freePort()}`,
      await freePort(),
    ];
    this.#writeCredentials(api);
    this.#run("etcd", {
      "data-dir": "etcd",
      "listen-client-urls": etcd,
      "advertise-client-urls": etcd,
      "listen-peer-urls": peer,
      "initial-advertise-peer-urls": peer,
      "initial-cluster": `default=${peer}`,
    });
    this.#run("kube-apiserver", {
      "etcd-servers": etcd,
      "bind-address": "127.0.0.1",
      "advertise-address": "127.0.0.1",
      "secure-port": api,
      "endpoint-reconciler-type": "none",
      "cert-dir": ".",
      "token-auth-file": "tokens.csv",
      "service-account-key-file": "accounts.key",
      "service-account-signing-key-file": "accounts.key",
      "service-account-issuer": "local",
      "service-cluster-ip-range": "10.96.0.0/24",
      // Both wait for controllers that need a real kubelet.
      "disable-admission-plugins": "ServiceAccount,TaintNodesByCondition",
    });
    const isUp = () => this.kubectl("get namespace default").then(Boolean, () => false);
    await waitFor(isUp, { what: "the API server replies", timeoutMs: 180_000, pollMs: 1_000 });
    const common = { kubeconfig: this.#config, "leader-elect": false, "secure-port": 0 };
    this.#run("kube-controller-manager", {
      ...common,
      controllers: "statefulset,disruption,garbagecollector",
    });
    this.#run("kube-scheduler", common);
  }

  /** `words` are separated by spaces. */
  async kubectl(words: string, input?: object): Promise<string> {
    const own = ["--kubeconfig", this.#config, "--cache-dir", join(this.#scratch.folder, "cache")];
    const running = promisify(execFile)("kubectl", [...own, ...words.split(" ")]);
    running.child.stdin?.on("error", () => {}).end(input && JSON.stringify(input));
    return (await running).stdout;
  }

  async get<T>(what: string): Promise<T> {
    return JSON.parse(await this.kubectl(`get ${what} -o json`)) as T;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#processes.map(kill));
    this.#scratch.remove();
  }

  #writeCredentials(port: number): void {
    const { folder } = this.#scratch;
    const token = randomUUID();
    const { privateKey } = generateKeyPairSync("rsa", { modulusLength: 2_048 });
    writeFileSync(join(folder, "accounts.key"), privateKey.export({ type: "pkcs1", format: "pem" }));
    writeFileSync(join(folder, "tokens.csv"), `${token},admin,admin,system:masters\n`);
    const cluster = {
      server: `https://127.0.0.1:${port}`,
      "certificate-authority": join(folder, "apiserver.crt"),
    };
    const config = {
      apiVersion: "v1",
      kind: "Config",
      clusters: [{ name: "local", cluster }],
      users: [{ name: "admin", user: { token } }],
      contexts: [{ name: "local", context: { cluster: "local", user: "admin" } }],
      "current-context": "local",
    };
    writeFileSync(this.#config, JSON.stringify(config));
  }

  #run(program: string, flags: Record<string, string | number | boolean>): void {
    const args = Object.entries(flags).map(([name, value]) => `--${name}=${value}`);
    const child = spawn(...diesWithUs(program, args), { cwd: this.#scratch.folder, stdio: "ignore" });
    killWhenWeExit(child);
    this.#processes.push(child);
  }
}
