/** C12: a server whose lineage has stayed the same has been a primary all along, and so has lost no write. */
import { expect, test } from "vitest";

import { lineageOf } from "../../src/single/reading.ts";

interface Server {
  readonly process: number;
  readonly demotions: Readonly<Record<string, number>>;
  /** The duration of the last reset of its statistics. No two take exactly as long. */
  readonly resetUs: number;
  readonly mayHaveLost: boolean;
}

const demoted = (command: string) => (server: Server) => ({
  ...server,
  demotions: { ...server.demotions, [command]: (server.demotions[command] ?? 0) + 1 },
  mayHaveLost: true,
});

const EVENTS: readonly ((server: Server) => Server)[] = [
  ...["replicaof", "slaveof", "failover"].map(demoted),
  (server) => ({ ...server, demotions: {}, resetUs: server.resetUs + 1 }),
  ({ process }) => ({ process: process + 1, demotions: {}, resetUs: 0, mayHaveLost: true }),
];

function* after(server: Server, events: number): Generator<Server> {
  yield server;
  for (const happen of events > 0 ? EVENTS : []) yield* after(happen(server), events - 1);
}

/** `hidden`: a line that the rule doesn't get to see. */
function lineage({ process, demotions, resetUs }: Server, reset: string, hidden: string): string {
  const lines = Object.entries(demotions).map(
    ([command, calls]) => `cmdstat_${command}:calls=${calls},usec=9`,
  );
  if (resetUs > 0) lines.push(`cmdstat_${reset}:calls=1,usec=${resetUs}`);
  const runId = String(hidden === "run_id" ? 0 : process).padStart(40, "0");
  const shown = lines.filter((line) => !line.startsWith(`cmdstat_${hidden}`));
  return lineageOf(new Map([["run_id", runId]]), ["cmdstat_info:calls=1,usec=9", ...shown].join("\r\n"));
}

function missesLoss(reset: string, hidden = "nothing"): boolean {
  const hasSame = (known: Server) => (later: Server) =>
    later.mayHaveLost && lineage(later, reset, hidden) === lineage(known, reset, hidden);
  return after({ process: 0, demotions: {}, resetUs: 0, mayHaveLost: false }, 3).some((known) =>
    after({ ...known, mayHaveLost: false }, 3).some(hasSame(known)),
  );
}

test.each(["config|resetstat", "config"])(
  "no loss keeps the lineage, where a reset counts as %s",
  (reset) => {
    expect(missesLoss(reset)).toBe(false);
  },
);

test.each(["run_id", "replicaof", "slaveof", "failover", "config"])("one does without %s", (hidden) => {
  expect(missesLoss("config|resetstat", hidden)).toBe(true);
});

test("a server that hides its statistics has no lineage", () => {
  expect(lineageOf(new Map([["run_id", "0".repeat(40)]]), "")).toBe("");
});
