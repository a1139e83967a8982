/** One client of a scenario, real or simulated: it runs the built-in work or a user's worker, and records what happens. */
import type { HoldfastEvent } from "../../../src/index.ts";
import type { Work } from "../definition/scenario.ts";
import { inTurns, type TurnsTerms, type Worker, type WorkerWorld, type Workload } from "./worker.ts";
import { Ledger, type LedgerTerms } from "./ledger.ts";
import { ClientHistory } from "./client-history.ts";
import { type Actor, doWork, giveBack, take } from "./work.ts";

interface ParticipantTerms
  extends TurnsTerms, Pick<Actor, "number" | "locker" | "resource" | "key" | "random"> {
  readonly work: Work;
  readonly servers: readonly string[];
  readonly ledger: LedgerTerms;
}

export interface Participant extends Workload {
  /** Must receive the events of the client's lockers. */
  readonly heard: (event: HoldfastEvent) => void;
}

export function participant(terms: ParticipantTerms, worker: Worker | undefined): Participant {
  return worker === undefined ? builtInParticipant(terms) : userParticipant(terms, worker);
}

function builtInParticipant(terms: ParticipantTerms): Participant {
  const { work, number } = terms;
  let isOn = true;
  let working: Promise<void> | undefined;
  const actor: Actor = {
    ...terms,
    ledger: new Ledger(terms.ledger),
    permits: work.permits,
    isReader: number <= (work.readers ?? 0),
    minValidityMs: terms.ledger.ttlMs / 10,
    isOn: () => isOn,
  };
  return {
    heard: (event) => actor.ledger.heard(event),
    begin() {
      working ??= doWork(work, actor).catch((error: unknown) => terms.defective(String(error)));
    },
    async end() {
      isOn = false;
      await working;
    },
    async confirm(waitMs) {
      const got = await take(actor, { waitMs }, true);
      if (got !== undefined) await giveBack(got, actor);
    },
  };
}

function userParticipant(terms: ParticipantTerms, worker: Worker): Participant {
  const { name, key, servers, locker, sleep, resource, now } = terms;
  const history = new ClientHistory({ ...terms.ledger, now });
  const holds: WorkerWorld["holds"] = (hold = {}) => history.holds(hold, hold.key ?? key);
  const write = (fence: number) => resource.write({ op: history.operationOf(fence), key, fence });
  const timed = history.timed(worker);
  const turn = (signal: AbortSignal) => timed({ name, key, servers, locker, sleep, holds, write, signal });
  return { ...inTurns(turn, history, terms), heard: (event) => history.heard(event) };
}
