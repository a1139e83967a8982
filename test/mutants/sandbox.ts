/** Bundles the lock with the runs, and runs mutants of it in this process, without access to sockets or files. */
import * as hooks from "node:async_hooks";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { relative, resolve } from "node:path";
import { setImmediate as nextTurn } from "node:timers/promises";
import { compileFunction } from "node:vm";

import { rolldown } from "rolldown";

import type { Edit } from "./mutants.ts";
import type { Outcome, play } from "./runs.ts";
import { type Site, sitesIn, withSwitches } from "./sites.ts";

/** Switches passed before a run counts as endless: about three times the longest correct run. This bounds memory, too. */
const STEPS_MAX = 2_500_000;
const ENDLESS = new Error("the run does not end");
/** All other modules are empty: a mutant may mistake a simulated node for an address. */
const ALLOWED = /^(node:(crypto|diagnostics_channel|events|os|perf_hooks|timers|util)|cluster-key-slot)$/;
const PROCESS = { pid: 1, env: {}, nextTick: process.nextTick.bind(process), emitWarning: () => {} };
const LOCK = /^src\/(?!lab\/|clock\/virtual-clock)/;
/** Marks the virtual clock's own copy of a module, which is never mutated. */
const INTACT = ".intact.ts";

/** One bundle holds all mutants: each site asks `$isOn` whether it is the chosen one. */
export interface Bundle {
  readonly code: string;
  readonly sites: readonly Site[];
}

const parsed = new Map<string, Site[]>();

export async function bundleOf(edit?: Edit): Promise<Bundle> {
  const all: Site[] = [];
  const load = (id: string) => {
    if (!id.endsWith(".ts")) return null;
    const file = relative(".", id);
    const source = file === edit?.file ? edit.source : readFileSync(id.replace(INTACT, ""), "utf8");
    if (!LOCK.test(file) || id.endsWith(INTACT)) return source;
    const sites = parsed.get(source) ?? sitesIn(file, source);
    parsed.set(source, sites);
    const first = all.push(...sites) - sites.length;
    return withSwitches(source, sites, (index) => `$isOn(${first + index})`);
  };
  const resolveId = (path: string, importer = "") =>
    importer.endsWith("virtual-clock.ts") ? resolve(importer, "..", path) + INTACT : null;
  const bundle = await rolldown({
    input: resolve("test/mutants/runs.ts"),
    platform: "node",
    external: /^(?![./]|@oxc-project)/,
    logLevel: "silent",
    plugins: [{ name: "mutants", resolveId, load }],
  });
  const { output } = await bundle.generate({ format: "cjs", strict: true });
  await bundle.close();
  return { code: output[0].code, sites: all };
}

/** One evaluation of a bundle's modules. */
export class Sandbox {
  /** The index of the site that is switched on; -1 for none. */
  mutant: number;
  /** By site: 1 once it has run. */
  readonly reached: Uint8Array;
  #steps = 0;
  readonly #exports = {} as { play: typeof play };
  readonly #storages: hooks.AsyncLocalStorage<unknown>[] = [];

  constructor({ code, sites }: Bundle, mutant = -1) {
    this.mutant = mutant;
    this.reached = new Uint8Array(sites.length);
    const isOn = (site: number) => {
      if (++this.#steps > STEPS_MAX) throw ENDLESS;
      this.reached[site] = 1;
      return site === this.mutant;
    };
    const evaluate = compileFunction(code, ["exports", "require", "process", "$isOn"]);
    try {
      evaluate(this.#exports, (name: string) => this.#require(name), PROCESS, isOn);
    } catch (error) {
      this.#exports.play = () => Promise.resolve({ failures: [String(error)] });
    }
  }

  get isEndless(): boolean {
    return this.#steps > STEPS_MAX;
  }

  async run(run: string, seed: string): Promise<Outcome> {
    this.#steps = 0;
    const uncaught = new Set<string>();
    const note = (error: unknown) => void uncaught.add(String(error));
    process.on("unhandledRejection", note).on("uncaughtException", note);
    try {
      const outcome = await this.#exports.play(run, seed, () => this.isEndless);
      await nextTurn();
      if (this.isEndless) note(ENDLESS);
      return { ...outcome, failures: [...outcome.failures, ...uncaught] };
    } finally {
      process.off("unhandledRejection", note).off("uncaughtException", note);
      // A storage that stays enabled slows down every later promise.
      for (const storage of this.#storages) storage.disable();
    }
  }

  #require(name: string): unknown {
    if (name !== "node:async_hooks") return ALLOWED.test(name) ? createRequire(import.meta.url)(name) : {};
    const storages = this.#storages;
    class AsyncLocalStorage extends hooks.AsyncLocalStorage<unknown> {
      constructor() {
        super();
        storages.push(this);
      }
    }
    return { ...hooks, AsyncLocalStorage };
  }
}
