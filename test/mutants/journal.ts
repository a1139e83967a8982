/** The results of a run so far. If the run is stopped, the same command on the same tree continues it. */
import { createHash } from "node:crypto";
import { appendFileSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";

const FOLDER = "build/mutants";
/** Installed packages, and what `npm run mutants` itself writes. */
const IGNORED = /node_modules|found-by\.json$/;

export class Journal<Result> {
  readonly #file: string;
  readonly #results: Map<string, Result>;

  /** `command`: its name, and every option that can change a result. */
  constructor(command: unknown) {
    const hash = createHash("sha256").update(JSON.stringify(command));
    for (const file of ["src", "test"].flatMap(filesIn)) hash.update(file).update(readFileSync(file));
    this.#file = join(FOLDER, `${hash.digest("hex").slice(0, 16)}.jsonl`);
    const lines = existsSync(this.#file) ? readFileSync(this.#file, "utf8").split("\n").slice(0, -1) : [];
    this.#results = new Map(lines.map((line) => JSON.parse(line) as [string, Result]));
    if (lines.length > 0) console.log(`continuing a stopped run, which has ${lines.length} results`);
    mkdirSync(FOLDER, { recursive: true });
  }

  /** If `find` gives no result, the next run asks again. */
  async resultOf<Found extends Result | undefined>(
    name: string,
    find: () => Promise<Found>,
  ): Promise<Result | Found> {
    const known = this.#results.get(name);
    if (known !== undefined) return known;
    const result = await find();
    if (result !== undefined) appendFileSync(this.#file, `${JSON.stringify([name, result])}\n`);
    return result;
  }

  /** The next run starts anew. */
  finish(): void {
    rmSync(this.#file, { force: true });
  }
}

function filesIn(folder: string): string[] {
  const paths = readdirSync(folder)
    .sort()
    .map((name) => join(folder, name));
  return paths
    .filter((path) => !IGNORED.test(path))
    .flatMap((path) => (statSync(path).isDirectory() ? filesIn(path) : path));
}
