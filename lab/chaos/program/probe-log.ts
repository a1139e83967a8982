/** The file through which the processes of a program report to the referee. */
import { closeSync, openSync, readSync, rmSync } from "node:fs";
import { StringDecoder } from "node:string_decoder";

import type { HistoryEvent } from "../../history/history.ts";
import type { ClientTerms, NodeSighting } from "../client/terms.ts";
import type { WatchTerms } from "../client/user-code.ts";
import type { Note } from "../run/notes.ts";
import type { Span } from "../../history/spans.ts";

/** Holds the `ProbeTerms`. The library would warn of an unknown name that begins with HOLDFAST_. */
export const PROBE_VARIABLE = "CHAOS_PROBE";

export interface ProbeTerms extends WatchTerms, Pick<ClientTerms, "nodeNames"> {
  readonly folder: string;
  /** Whether the servers are independent. */
  readonly isQuorum: boolean;
  readonly log: string;
}

export type LogEntry =
  | readonly ["history", HistoryEvent]
  | readonly ["node", NodeSighting]
  | readonly ["stall", Span]
  | readonly ["note", Note];

export class ProbeLog {
  readonly #path: string;
  readonly #file: number;
  readonly #buffer = Buffer.alloc(65_536);
  readonly #decoder = new StringDecoder();
  #rest = "";

  constructor(path: string) {
    this.#path = path;
    this.#file = openSync(path, "w+");
  }

  /** The entries since the last call. */
  *read(): Generator<LogEntry> {
    for (
      let bytes = readSync(this.#file, this.#buffer);
      bytes > 0;
      bytes = readSync(this.#file, this.#buffer)
    ) {
      const lines = (this.#rest + this.#decoder.write(this.#buffer.subarray(0, bytes))).split("\n");
      this.#rest = lines.pop() ?? "";
      for (const line of lines) yield* entryIn(line);
    }
  }

  remove(): void {
    closeSync(this.#file);
    rmSync(this.#path, { force: true });
  }
}

/** A kill can cut a line short at a page boundary. The program then never got past that event, so the line is dropped. */
function entryIn(line: string): LogEntry[] {
  try {
    return [JSON.parse(line) as LogEntry];
  } catch {
    return [];
  }
}
