/** Runs unit tests in a sandbox (worker.ts). Its limits count steps and CPU time, and never the time that passes. */
import { type ChildProcess, fork } from "node:child_process";

/** One script with the library and some test files, and the number of its switches. */
export interface Bundle {
  readonly code: string;
  readonly sites: number;
}

export interface Job {
  readonly file: string;
  /** The index of the site to switch on. */
  readonly mutant?: number;
  /** These three choose tests: by index, by a part of their title, and from an index on. */
  readonly only?: readonly number[];
  readonly titles?: readonly string[];
  readonly from?: number;
  /** For each test. A step is a switch, or a part of a simulated event. */
  readonly stepsMax: number;
  /** For each test: for a loop that takes no steps. */
  readonly cpuMsMax: number;
}

interface Start {
  readonly file: string;
  /** -1 stands for loading the file. */
  readonly index: number;
  readonly name: string;
}

interface End {
  readonly steps: number;
  /** By site: 1 if it ran in the test, or while the file was loaded. Empty with a mutant. */
  readonly reached: ArrayLike<number>;
  readonly failure: string | undefined;
}

export type Report = { readonly starts: Start } | { readonly ends: End } | "done";
export type TestRun = Start & End;

/** The module by which a bundle gets Lua's interpreter. It outlives the jobs, since starting it takes longer than most tests. */
export const INTERPRETER = "mutants:lua";
export const OUT_OF_CPU = "SIGUSR2";
export const OUT_OF_STEPS = 77;
export const STEPS_FAILURE = "the test takes too many steps";

/** The signals and statuses with which a test ends its process. Any other end comes from outside, and says nothing about the test. */
const FAILURES: Readonly<Record<string, string>> = {
  [OUT_OF_CPU]: "the test takes too much CPU time",
  [OUT_OF_STEPS]: STEPS_FAILURE,
  SIGABRT: "the test takes too much memory",
};

export function exceedsLimit({ failure = "" }: TestRun): boolean {
  return Object.values(FAILURES).some((text) => failure.includes(text));
}

export class TestProcess {
  #child: ChildProcess | undefined;
  #loaded: Bundle | undefined;

  /** The tests that ran. Only the last one can have failed. */
  async run(bundle: Bundle, job: Job): Promise<TestRun[]> {
    const child = (this.#child ??= fork(new URL("worker.js", import.meta.url), {
      execArgv: ["--max-old-space-size=1024"],
      serialization: "advanced",
      stdio: ["ignore", "ignore", "ignore", "ipc"],
    }));
    const runs: TestRun[] = [];
    let started: Start | undefined;
    const ended = new Promise<void>((resolve, reject) => {
      child.on("error", reject).on("message", (report: Report) => {
        if (report === "done") resolve();
        else if ("starts" in report) started = report.starts;
        else if (started !== undefined) runs.push({ ...started, ...report.ends });
      });
      child.on("close", (status, signal) => {
        this.close();
        const failure = FAILURES[String(signal ?? status)];
        if (failure === undefined || started === undefined)
          return reject(new Error(`the process that ran ${job.file} ended with ${signal ?? status}`));
        runs.push({ ...started, steps: 0, reached: [], failure });
        resolve();
      });
    });
    if (this.#loaded !== bundle) child.send((this.#loaded = bundle));
    child.send(job);
    await ended.finally(() => ["error", "message", "close"].map((event) => child.removeAllListeners(event)));
    return runs;
  }

  close(): void {
    this.#child?.kill("SIGKILL");
    this.#child = this.#loaded = undefined;
  }
}
