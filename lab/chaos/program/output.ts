/** Keeps what the processes of a scenario print, within bounds: their first and last lines, and those around each fault. */
import type { Readable } from "node:stream";
import { stripVTControlCharacters } from "node:util";

import type { OutputLine } from "../results/result.ts";

const LINE_CHARACTERS = 500;
/** For each process: lines at its start, before and after a fault, at its end, and in all before its end. */
const [FIRST, AROUND, LAST, KEPT_MAX] = [50, 20, 200, 600];

/** Calls `heard` for each line, cut to a bounded length. */
export function readLines(stream: Readable, heard: (line: string) => void): void {
  let rest = "";
  stream.setEncoding("utf8");
  stream.on("data", (text: string) => {
    const lines = (rest + text).split("\n").map((line) => line.slice(0, LINE_CHARACTERS + 1));
    rest = lines.pop() ?? "";
    for (const line of lines) heard(line);
  });
  stream.on("close", () => rest !== "" && heard(rest));
}

interface Source {
  readonly kept: OutputLine[];
  /** The latest lines that are not in `kept`. */
  recent: OutputLine[];
  count: number;
  /** How many of the next lines are kept. */
  due: number;
}

export class Output {
  readonly #sources = new Map<string, Source>();

  add(name: string, at: number, line: string): void {
    const source = this.#sources.get(name) ?? { kept: [], recent: [], count: 0, due: FIRST };
    this.#sources.set(name, source);
    const cut = line.length > LINE_CHARACTERS ? `${line.slice(0, LINE_CHARACTERS)}…` : line;
    const entry = { at, number: ++source.count, text: stripVTControlCharacters(cut).trimEnd() };
    if (source.due-- > 0 && source.kept.length < KEPT_MAX) source.kept.push(entry);
    else if (source.recent.push(entry) > LAST) source.recent.shift();
  }

  /** Keeps the lines before and after this moment. */
  mark(): void {
    for (const source of this.#sources.values()) {
      if (source.kept.length >= KEPT_MAX) continue;
      source.kept.push(...source.recent.splice(-AROUND));
      source.due = Math.max(source.due, AROUND);
    }
  }

  /** By process. */
  lines(): Record<string, OutputLine[]> {
    const names = [...this.#sources].sort(([a], [b]) => a.localeCompare(b, "en", { numeric: true }));
    return Object.fromEntries(
      names.map(([name, { kept, recent }]) => [
        name,
        [...kept, ...recent].sort((a, b) => a.number - b.number),
      ]),
    );
  }
}
