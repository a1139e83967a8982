/** Test files, bundled with a library that has a switch at each site. It runs them against one mutant at a time. */
import { posix, relative, resolve, sep } from "node:path";

import { rolldown } from "rolldown";

import { filesIn } from "../../scripts/sources.mjs";
import { type Site, withSwitches } from "./sites.ts";
import { type Bundle, INTERPRETER, type TestProcess, type TestRun } from "./test-process.ts";

/** With a mutant, a test counts as endless after three times its usual steps, and this many more. */
const SPARE_STEPS = 2_000_000;
/** Only for a loop that takes no steps. */
const CPU_MS_MAX = 50_000;
/** Longer tests are tried last, which halves the CPU time of a whole run. */
const SHORT_STEPS_MAX = 20_000;

export type Failure = TestRun & { readonly failure: string };

interface Choice {
  /** A test that takes more steps is left out. */
  readonly stepsMax: number;
  /** Only the tests whose title contains one of these. */
  readonly titles?: readonly string[];
}

export class Suite {
  /** The tests that need files, sockets or more of vitest, or take too long. */
  readonly leftOut: Failure[] = [];
  readonly #files: readonly string[];
  readonly #sites: readonly Site[];
  readonly #choice: Choice;
  #bundle: Promise<Bundle> | undefined;
  /** By test file, once a mutant has needed it: the tests that pass without a mutant. */
  readonly #usable = new Map<string, Promise<TestRun[]>>();
  /** By source file: the test files that have found one of its mutants, the latest first. */
  readonly #finders = new Map<string, string[]>();
  readonly #intact = new Set<string>();

  constructor(files: readonly string[], sites: readonly Site[], choice: Choice) {
    this.#choice = choice;
    this.#files = files;
    this.#sites = sites;
  }

  /** Each test that fails with the mutant, the likeliest first. Tests run only while the caller asks for more. */
  async *failuresWith(site: Site, runner: TestProcess, title = ""): AsyncGenerator<Failure> {
    for await (const group of this.#groupsFor(site.file, runner)) {
      const titled = group.filter(({ name }) => name.includes(title));
      yield* this.#failuresAmong(titled, site, runner);
    }
  }

  /** The mutants of one source file that no test finds. The search ends once only `tolerated` are left. */
  async survivorsOf(sites: readonly Site[], tolerated: number, runner: TestProcess): Promise<Site[]> {
    const left = new Set(sites);
    for await (const group of this.#groupsFor(sites[0]?.file ?? "", runner)) {
      for (const site of left)
        if ((await this.#failuresAmong(group, site, runner).next()).done !== true) left.delete(site);
      if (left.size <= tolerated) break;
    }
    return [...left];
  }

  async isReached(site: Site, runner: TestProcess): Promise<boolean> {
    for await (const group of this.#groupsFor(site.file, runner))
      if (this.#reaching(group, site).length > 0) return true;
    return false;
  }

  async *#failuresAmong(group: readonly TestRun[], site: Site, runner: TestProcess): AsyncGenerator<Failure> {
    for (const tests = this.#reaching(group, site); tests.length > 0;) {
      const last = await this.#lastRun(tests, runner, this.#sites.indexOf(site));
      if (!hasFailed(last)) return;
      // The index is -1 if the mutant fails while the file loads.
      const ran = tests.splice(0, tests.findIndex(({ index }) => index === last.index) + 1 || tests.length);
      await this.#checkIntact(ran, runner);
      this.#finders.set(site.file, [...new Set([last.file, ...(this.#finders.get(site.file) ?? [])])]);
      yield last;
    }
  }

  /** Only these can find the mutant. */
  #reaching(tests: readonly TestRun[], site: Site): TestRun[] {
    const mutant = this.#sites.indexOf(site);
    return tests.filter(({ reached }) => reached[mutant] === 1);
  }

  /** All usable tests, in groups of one test file, the likeliest to find a mutant of this source file first. */
  async *#groupsFor(source: string, runner: TestProcess): AsyncGenerator<TestRun[]> {
    const files = nearestFirst(this.#files, source, this.#finders.get(source) ?? []);
    for (const isLong of [false, true])
      for (const file of files) {
        const usable = this.#usable.get(file) ?? this.#usableTestsIn(file, runner);
        this.#usable.set(file, usable);
        yield (await usable).filter(({ steps }) => isLong === steps > SHORT_STEPS_MAX);
      }
  }

  async #usableTestsIn(file: string, runner: TestProcess): Promise<TestRun[]> {
    const usable: TestRun[] = [];
    for (let from = 0; ;) {
      const runs = await runner.run(await this.#bundled(), {
        file,
        from,
        cpuMsMax: CPU_MS_MAX,
        ...this.#choice,
      });
      usable.push(...runs.filter((run) => run.index >= 0 && !hasFailed(run)));
      const last = runs.at(-1);
      if (last === undefined || !hasFailed(last)) return usable;
      this.leftOut.push(last);
      if (last.index < 0) return usable;
      from = last.index + 1;
    }
  }

  /** Runs tests of one file until one fails. */
  async #lastRun(tests: readonly TestRun[], runner: TestProcess, mutant = -1): Promise<TestRun> {
    const stepsMax = 3 * Math.max(...tests.map(({ steps }) => steps)) + SPARE_STEPS;
    const only = tests.map(({ index }) => index);
    const job = { file: tests[0]?.file ?? "", only, mutant, stepsMax, cpuMsMax: CPU_MS_MAX };
    const last = (await runner.run(await this.#bundled(), job)).at(-1);
    if (last === undefined) throw new Error(`no test of ${job.file} ran`);
    return last;
  }

  /** A test that depends on a skipped one would "find" every mutant. */
  async #checkIntact(tests: readonly TestRun[], runner: TestProcess): Promise<void> {
    const key = tests.map(({ file, index }) => `${file} ${index}`).join();
    if (this.#intact.has(key)) return;
    this.#intact.add(key);
    const last = await this.#lastRun(tests, runner);
    if (hasFailed(last)) throw new Error(`${described(last)}, without a mutant`);
  }

  #bundled(): Promise<Bundle> {
    return (this.#bundle ??= bundleOf(this.#files, this.#sites));
  }
}

export function described({ file, name, failure }: Failure): string {
  return `${file} > ${name}: ${failure.slice(0, 120)}`;
}

function hasFailed(run: TestRun): run is Failure {
  return run.failure !== undefined;
}

/** The module's own tests, the `proven` ones, the tests of the module's top folder, and then the rest. */
function nearestFirst(files: readonly string[], source: string, proven: readonly string[]): string[] {
  const own = files.filter((file) => posix.basename(file, ".test.ts") === posix.parse(source).name);
  const near = files.filter((file) => file.startsWith(`test/unit/${source.split("/")[1]}/`));
  return [...new Set([...own, ...proven, ...near, ...files])];
}

/** The script evaluates a test file, and what it imports, on first use. */
async function bundleOf(files: readonly string[], sites: readonly Site[]): Promise<Bundle> {
  const entry = resolve("all-tests.js");
  const imports = files.map((file) => `"${file}": () => import("./${file}")`);
  const load = (id: string) => {
    if (id === entry) return `export const files = {${imports.join()}};`;
    const file = relative(".", id).replaceAll(sep, "/");
    if (file === "src/table/script.ts") return tableScriptWithSwitches(sites);
    if (file === "lab/sim/redis/lua.ts") return `export { isFailure, runScript } from "${INTERPRETER}";`;
    return sites.some((site) => site.file === file) ? withSwitches(file, sites) : null;
  };
  const made = await rolldown({
    input: entry,
    platform: "node",
    external: /^(?![./]|.?@oxc-project)/,
    logLevel: "silent",
    transform: { target: "node26" },
    plugins: [{ name: "mutants", resolveId: (id) => (id === entry ? id : null), load }],
  });
  const { output } = await made.generate({ format: "cjs", strict: true, codeSplitting: false });
  await made.close();
  return { code: output[0].code, sites: sites.length };
}

function tableScriptWithSwitches(sites: readonly Site[]): string {
  const lua = filesIn("src/table/lua", ".lua", ".").map((file) => withSwitches(file, sites));
  return `export const LUA = ${JSON.stringify(lua.join("\n"))};`;
}
