/** The container of docs/kubernetes.yaml as a local process. Its command, variables, files and probe are the manifest's own. */
import { type ChildProcess, execFile, spawn } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { parseAllDocuments } from "yaml";

import { diesWithUs, kill, killWhenWeExit } from "../../lab/chaos/machine/mortality.ts";
import { makeScratch } from "../../lab/chaos/machine/scratch.ts";
import { findRedisServer } from "../../lab/chaos/servers/redis-binary.ts";

export const MANIFEST = "docs/kubernetes.yaml";

export interface ContainerSpec {
  readonly command: readonly string[];
  readonly env: readonly {
    name: string;
    value?: string;
    valueFrom?: { secretKeyRef: { name: string; key: string } };
  }[];
  readonly volumeMounts: readonly [{ mountPath: string }];
  readonly readinessProbe: {
    exec: { command: readonly string[] };
    periodSeconds: number;
    timeoutSeconds: number;
  };
}

export interface Resource {
  readonly kind: string;
  readonly data?: Record<string, string>;
  readonly spec?: {
    readonly template?: { readonly spec: { readonly containers: readonly [ContainerSpec] } };
  };
}

export function readManifest(): Resource[] {
  return parseAllDocuments(readFileSync(MANIFEST, "utf8")).map((document) => document.toJS() as Resource);
}

export interface Placement {
  /** On the loopback address, in place of the pod's own address. */
  readonly port: number;
  /** Those of the ConfigMap. */
  readonly files: Readonly<Record<string, string>>;
  /** The value of the Secret. */
  readonly password: string;
}

export class Container implements AsyncDisposable {
  readonly #scratch = makeScratch("pod");
  readonly #spec: ContainerSpec;
  readonly #env: Record<string, string>;
  readonly #process: ChildProcess;

  constructor(spec: ContainerSpec, { port, files, password }: Placement) {
    this.#spec = spec;
    const { folder } = this.#scratch;
    for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), this.#mounted(text));
    const bin = join(folder, "bin");
    mkdirSync(bin);
    const shim = (name: string, line: string): void =>
      writeFileSync(join(bin, name), `#!/bin/sh\nPATH="\${PATH#*:}"\nexec ${line}\n`, { mode: 0o755 });
    const server = findRedisServer();
    shim("redis-server", `"${server}" "$@" --port ${port} --bind 127.0.0.1`);
    shim("redis-cli", `"${server.replace(/server$/, "cli")}" -p ${port} "$@"`);
    const variables = spec.env.map(
      ({ name, value = "", valueFrom }) => [name, valueFrom ? password : value] as const,
    );
    this.#env = { PATH: `${bin}:${process.env["PATH"]}`, ...Object.fromEntries(variables) };
    const [program = "", ...args] = spec.command.map((word) => this.#mounted(word));
    this.#process = spawn(...diesWithUs(program, args), {
      cwd: folder,
      env: this.#env,
      stdio: ["ignore", "ignore", "inherit"],
    });
    killWhenWeExit(this.#process);
  }

  /** `env` overrides the manifest's variables. */
  probe(env: Record<string, string> = {}, timeoutMs = 0): Promise<{ isReady: boolean; out: string }> {
    const [program = "", ...args] = this.#spec.readinessProbe.exec.command.map((word) => this.#mounted(word));
    return new Promise((resolve) => {
      execFile(program, args, { env: { ...this.#env, ...env }, timeout: timeoutMs }, (error, out) =>
        resolve({ isReady: error === null, out: out.trim() }),
      );
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await kill(this.#process);
    this.#scratch.remove();
  }

  #mounted(text: string): string {
    return text.replaceAll(this.#spec.volumeMounts[0].mountPath, this.#scratch.folder);
  }
}

export function urlOf(port: number, password: string): string {
  return `redis://holdfast:${encodeURIComponent(password)}@127.0.0.1:${port}`;
}
