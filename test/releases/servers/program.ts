/** A child process of either build, for tests with signals. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";

import type { LockerOptions } from "../../../src/index.ts";
import { type Build, urlIn } from "../release.ts";

export class Program {
  readonly #child: ChildProcess;
  readonly #lines: AsyncIterator<string>;

  /** Runs `code` with a locker of these options. The process stays alive until it is signalled. */
  constructor(build: Build, options: LockerOptions, key: string, code: string) {
    const program = `import { closeOnSignals, createLocker } from ${JSON.stringify(urlIn(build, "dist/index.js"))};
      const locker = createLocker(${JSON.stringify(options)});
      const key = ${JSON.stringify(key)};
      const say = (words) => console.log(JSON.stringify(words));
      setInterval(() => {}, 60_000);
      ${code}`;
    this.#child = spawn(process.execPath, ["--input-type=module", "--eval", program], {
      stdio: ["ignore", "pipe", "inherit"],
    });
    this.#lines = createInterface({ input: this.#child.stdout as NodeJS.ReadableStream })[
      Symbol.asyncIterator
    ]();
  }

  /** The next value that the program passes to `say`. */
  async said(): Promise<unknown> {
    const { value, done } = await this.#lines.next();
    if (done === true) throw new Error("the program has ended");
    return JSON.parse(value) as unknown;
  }

  async end(by: "SIGTERM" | "SIGKILL"): Promise<{ code: number | null; signal: string | null }> {
    const ended = once(this.#child, "exit");
    this.#child.kill(by);
    const [code, signal] = (await ended) as [number | null, string | null];
    return { code, signal };
  }

  kill(): void {
    this.#child.kill("SIGKILL");
  }
}
