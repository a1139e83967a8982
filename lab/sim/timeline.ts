/** Formats a history as a readable timeline. */
import {
  eventsOf,
  groupedBy,
  type History,
  type HistoryEvent,
  type ProbeFact,
  type VoteFact,
} from "../history/history.ts";

/** The votes on one request share one line, at the time of the first vote. */
export function timelineOf(history: History): string[] {
  const nameOf = ({ request, holder }: VoteFact) => `${request} ${holder}`;
  const unprinted = groupedBy(eventsOf(history, "vote"), nameOf);
  const once = (vote: VoteFact): string | undefined => {
    const votes = unprinted.get(nameOf(vote));
    unprinted.delete(nameOf(vote));
    return votes && votesLine(vote, votes);
  };
  return history
    .toSorted((a, b) => a.at - b.at)
    .flatMap((event) => {
      const who = "client" in event ? event.client : "";
      const what = event.type === "vote" ? once(event) : wordsOf(event);
      return what === undefined ? [] : `${seconds(event.at)}  ${who.padEnd(4)} ${what}`;
    });
}

function votesLine({ request, holder, keys }: VoteFact, votes: readonly VoteFact[]): string {
  const answers = votes.map(({ node, vote, before }) => {
    const other = before.find((each) => each !== null && each !== holder);
    return `${node} ${vote}${vote === "held" && other !== undefined ? ` by ${other}` : ""}`;
  });
  const shown = answers.slice(0, ANSWERS_MAX).join(", ");
  const more = answers.length > ANSWERS_MAX ? `, and ${answers.length - ANSWERS_MAX} more` : "";
  return `  ${request} ${keys.join("+")} for ${holder}: ${shown}${more}`;
}

const ANSWERS_MAX = 12;

function wordsOf(event: Exclude<HistoryEvent, VoteFact>): string | undefined {
  switch (event.type) {
    case "acquiring":
      return `${event.op} asks for ${event.keys.join("+")}${event.mustSucceed ? " and must get it" : ""}`;
    case "acquired":
      return `${event.op} HOLDS ${event.keys.join("+")} as ${event.holder}: fence ${event.fence}, valid until ${seconds(event.until)}`;
    case "not-acquired":
      return `${event.op} is not granted: ${event.code}`;
    case "extended":
      return `${event.op} extended until ${seconds(event.until)}`;
    case "shortened":
      return `${event.op} ends at ${seconds(event.until)} now, by its client's clock`;
    case "lost":
      return `${event.op} LOST (${event.cause}), valid until ${seconds(event.until)}`;
    case "releasing":
      return `${event.op} releases`;
    case "released":
      return `${event.op} ${event.outcome}`;
    case "write":
      return `${event.op} writes ${event.key} with fence ${event.fence}: ${event.isStored ? "stored" : "REFUSED"}`;
    case "crashed":
      return "is killed";
    case "memory-lost":
      return event.silentUntil <= event.at
        ? `!! ${event.node} has a wrong clock, or becomes a replica: its quarantine is not checked`
        : `!! ${event.node} lost its data, and must not vote until ${seconds(event.silentUntil)}`;
    case "fault":
      return `!! ${event.fault}: ${event.target}`;
    case "healed":
      return "-- everything is healed";
    case "condition":
      return `!! ${event.target} is ${event.isOn ? "" : "no longer "}${event.condition}`;
    case "counted":
      return `${event.op} counts ${event.key} from ${event.read} to ${event.read + 1}`;
    case "left-behind":
      return `!! ${event.holder} still has ${event.key} on ${event.node}`;
    case "shared":
      return `${event.op} downgrades to a shared lock`;
    case "detached":
      return `${event.op} detaches its lease`;
    case "steady":
      return `-- the servers are steady, and ${event.isFit ? `locks must be back by ${seconds(event.at + event.returnMs)}` : "unfit"}`;
    case "probed":
      return probeLine(event);
    case "told":
      return `is told: ${event.message.replaceAll(/\s+/g, " ")}`;
    case "alarmed":
      return `reports an outage: ${event.detail}`;
    case "repaired":
      return `-- an operator ${event.action}`;
    case "must-survive":
      return `${event.op} must survive`;
    case "asked":
    case "open-nodes":
    case "pace":
    case "promised":
      return undefined;
  }
}

function probeLine({ at, age, startedAt, waitMs, isGranted, before, after }: ProbeFact): string {
  const call = `(${age}) ${isGranted ? "got" : "DID NOT GET"} a free key after ${(at - startedAt).toFixed(1)} ms`;
  const said = after === undefined ? "" : `; can lock: ${JSON.stringify({ before, after })}`;
  return `${call}, waitMs ${waitMs ?? "default"}${said}`;
}

function seconds(ms: number): string {
  return `${(ms / 1_000).toFixed(4).padStart(9)} s`;
}
