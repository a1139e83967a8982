/** The line that explains why a locker's first calls wait for a free lock. */
import { adviceOnQuarantined } from "../errors.ts";
import type { FleetNodeState } from "../quorum/fleet.ts";
import { reportsOfStates } from "../quorum/reports.ts";
import { printable, TESTS_ADVICE } from "../support/text.ts";

/** Undefined unless quarantines are all that keeps a quorum from voting. */
export function quarantineWarning(states: readonly FleetNodeState[], quorum: number): string | undefined {
  const waiting = states.filter(({ state }) => state === "quarantined");
  const able = states.filter(({ state }) => state === "admitted").length;
  if (able >= quorum || able + waiting.length < quorum) return undefined;
  // Behind a name that leads to several servers, the quarantine never ends.
  const isNew = ({ quarantine, cause }: FleetNodeState) =>
    quarantine?.cause === "new" && cause !== "several-servers";
  // The slowest server may have yet to be read.
  if (states.every((each) => isNew(each) || each.state === "unadmitted" || each.state === "connecting"))
    return onNewServers(waiting, quorum);
  const advice = adviceOnQuarantined(reportsOfStates(states));
  const details = states.map(({ node, detail }) => printable(`${node} ${detail}`)).join(", ");
  return `no lock can be acquired yet, since ${waiting.length} of ${states.length} nodes are in quarantine: ${details}.${advice && ` ${advice}`}`;
}

/** A process that starts after a restart in production reads this too, so it advises nothing but for tests. */
function onNewServers(waiting: readonly FleetNodeState[], quorum: number): string {
  const leftMs = waiting.map(({ quarantine }) => quarantine?.remainingMs ?? 0).toSorted((a, b) => a - b);
  const seconds = Math.max(1, Math.round((leftMs[quorum - 1] ?? 0) / 1_000));
  const names = printable(waiting.map(({ node }) => node).join(", "));
  const subject =
    waiting.length === 1
      ? `${names} is new or has lost its data`
      : `${names} are new or have lost their data`;
  return `the first lock waits ${seconds} s in quarantine: ${subject}, and a forgotten lock must expire first. ${TESTS_ADVICE}`;
}
