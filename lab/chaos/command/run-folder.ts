/** Each run has a folder under `runs/`. The latest files are also copied to fixed paths for CI to upload. */
import {
  copyFileSync,
  cpSync,
  lstatSync,
  mkdirSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { basename, join } from "node:path";

import { messageOf } from "../../../src/for-lab.ts";
import { makeFolder } from "../../make-folder.ts";

const HISTORIES = "histories";
const OUTPUT = "output";

export class RunFolder {
  readonly path: string;
  readonly #above: string;
  readonly #names = new Set<string>();
  /** Why a write failed, such as a full disk. The run continues. */
  trouble: string | undefined;

  /** `startedAt` as ISO 8601. */
  constructor(above: string, startedAt: string, seed: string) {
    const name = `${startedAt.slice(0, 19).replaceAll(":", "-")}-${fileName(seed)}`;
    this.#above = above;
    makeFolder(join(above, "runs"));
    this.path = newFolder(join(above, "runs", name));
    makeFolder(join(this.path, HISTORIES));
  }

  /** `outputs`: by process. */
  scenario(scenario: string, history: string, outputs: readonly (readonly [string, string])[]): void {
    const name = fileName(scenario);
    const taken = this.#names.has(name) ? `${name}-${this.#names.size}` : name;
    this.#names.add(taken);
    this.#attempt(() => writeFileSync(join(this.path, HISTORIES, `${taken}.jsonl`), history));
    for (const [process, text] of outputs)
      this.#attempt(() => {
        makeFolder(join(this.path, OUTPUT));
        writeFileSync(join(this.path, OUTPUT, `${taken}-${process}.log`), text);
      });
  }

  /** Returns the fixed path, which the next run overwrites. */
  write(name: string, text: string): string {
    const latest = join(this.#above, name);
    this.#attempt(() => {
      const [own, draft] = [join(this.path, name), join(this.path, `${name}.latest`)];
      writeFileSync(own, text);
      copyFileSync(own, draft);
      // Two runs that end together must not write into one file.
      renameSync(draft, latest);
    });
    return latest;
  }

  /** Links to the latest histories, where the system supports links. */
  close(): void {
    const latest = join(this.#above, HISTORIES);
    this.#attempt(() => {
      const draft = join(this.path, `${HISTORIES}.latest`);
      try {
        symlinkSync(join("runs", basename(this.path), HISTORIES), draft);
      } catch {
        cpSync(join(this.path, HISTORIES), draft, { recursive: true });
      }
      // A rename replaces the link of another run in one step.
      if (lstatSync(latest, { throwIfNoEntry: false })?.isDirectory())
        rmSync(latest, { recursive: true, force: true });
      renameSync(draft, latest);
    });
  }

  #attempt(write: () => void): void {
    try {
      write();
    } catch (error) {
      this.trouble ??= messageOf(error);
    }
  }
}

/** Runs that start in the same second with one seed get a number. */
function newFolder(wanted: string): string {
  for (let number = 1; ; number++) {
    const path = number === 1 ? wanted : `${wanted}-${number}`;
    try {
      mkdirSync(path);
      return path;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "EEXIST") throw error;
    }
  }
}

/** Names and seeds come from users. */
function fileName(text: string): string {
  const safe = text.replaceAll(/[^\w.-]+/g, "-").slice(0, 100);
  return safe.replace(/^\.+/, "") || "unnamed";
}
