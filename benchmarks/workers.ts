/** Runs each library in its own process, so that libraries share no heap or compiled code. */
import type { LibraryName, OpenOptions } from "../lab/chaos/compare/libraries.ts";
import { builtScript, serveClient, spawnClient } from "../lab/chaos/machine/processes.ts";
import { openInWorker } from "./builds.ts";

type Methods = Record<string, (...args: never[]) => unknown>;

export interface Worker<M extends Methods> {
  call<K extends keyof M>(method: K, ...args: Parameters<M[K]>): Promise<Awaited<ReturnType<M[K]>>>;
}

/** Starts the benchmark's worker.ts once per name. Disposal kills the processes. */
export function startWorkers<M extends Methods>(
  benchmark: string,
  names: readonly string[],
  urls: readonly string[],
  instances = 1,
) {
  const script = builtScript(`./${benchmark}/worker.ts`, import.meta.url);
  const all = names.map((name) => spawnClient(script, [name, String(instances), ...urls]));
  const stop = async () => {
    await Promise.all(all.map((worker) => worker.kill()));
  };
  return Object.assign(all as unknown as Worker<M>[], { [Symbol.asyncDispose]: stop });
}

/** In a worker: opens its instances of the library, each with its own connections. */
export function openInstances(options?: OpenOptions) {
  const [name, instances, ...urls] = process.argv.slice(2);
  const open = () => openInWorker(name as LibraryName, urls, options);
  return Promise.all(Array.from({ length: Number(instances) }, open));
}

export function serve<M extends Methods>(methods: M): M {
  // A library's background rejection must not end the measurement.
  process.on("unhandledRejection", () => {});
  serveClient(methods as unknown as Parameters<typeof serveClient>[0]);
  return methods;
}
