/** Each run has a folder under `runs/`. The latest files are also copied to fixed paths for CI to upload. */
import { copyFileSync, cpSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";

import { messageOf } from "../../text.ts";
import { makeFolder } from "../make-folder.ts";

const HISTORIES = "histories";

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
    this.path = join(above, "runs", name);
    makeFolder(join(this.path, HISTORIES));
  }

  history(scenario: string, lines: string): void {
    const name = fileName(scenario);
    const taken = this.#names.has(name) ? `${name}-${this.#names.size}` : name;
    this.#names.add(taken);
    this.#attempt(() => writeFileSync(join(this.path, HISTORIES, `${taken}.jsonl`), lines));
  }

  /** Returns the fixed path, which the next run overwrites. */
  write(name: string, text: string): string {
    const latest = join(this.#above, name);
    this.#attempt(() => {
      writeFileSync(join(this.path, name), text);
      copyFileSync(join(this.path, name), latest);
    });
    return latest;
  }

  /** Links to the latest histories, where the system supports links. */
  close(): void {
    const latest = join(this.#above, HISTORIES);
    this.#attempt(() => {
      rmSync(latest, { recursive: true, force: true });
      try {
        symlinkSync(join("runs", basename(this.path), HISTORIES), latest);
      } catch {
        cpSync(join(this.path, HISTORIES), latest, { recursive: true });
      }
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

/** Names and seeds come from users. */
function fileName(text: string): string {
  const safe = text.replaceAll(/[^\w.-]+/g, "-").slice(0, 100);
  return safe.replace(/^\.+/, "") || "unnamed";
}
