/** A client of a real world, and what it is started with. */
import type { HistoryEvent } from "../../history/history.ts";
import type { Contender } from "../adapters/contender.ts";
import type { ClientTerms, NodeSighting } from "../client/terms.ts";
import type { ClientProcess } from "../machine/processes.ts";
import type { Stall } from "../machine/stalls.ts";
import type { Note } from "../run/notes.ts";

export interface ClientReports {
  readonly heard: (event: HistoryEvent) => void;
  readonly noted: (note: Note) => void;
  /** Receives the lines of its output. Without it, a module prints to the terminal. */
  readonly printed: ((line: string) => void) | undefined;
  readonly saw: (sighting: NodeSighting) => void;
  readonly stalled: (stall: Omit<Stall, "who">) => void;
  /** Receives unexpected errors from the user's worker. */
  readonly defective: (words: string) => void;
  /** Receives the error of a turn whose lock was refused or lost. */
  readonly refused: (words: string) => void;
}

export interface Launch extends ClientReports {
  readonly terms: ClientTerms;
  readonly env: Readonly<Record<string, string>>;
  /** Whether the servers were started for this scenario, and have had no lock yet. */
  readonly fresh: boolean;
}

export interface Client extends Omit<ClientProcess, "on"> {
  /** Defined for an adapter, whose lock a script can call. */
  readonly contender?: Contender;
}

export type Launcher = (launch: Launch) => Client;
