/** The referee's side of the trap that freezes a client in a hold, and the keys at which faults aim. */
import { eventsOf, leasesOf, pausesOf } from "../../history/history.ts";
import { common } from "../../history/spans.ts";
import { caughtIn, clearTrap, setTrap, type TrapSetting } from "../client/trap.ts";
import { sharedKeysOf } from "../judge/evidence.ts";
import { notesOf } from "../run/notes.ts";
import type { Catch, Caught, World } from "../run/world.ts";
import { isForeign } from "../wire/foreign-locks.ts";

const LOOK_MS = 5;
/** How long the trap waits for a holder of a contended key, and how many such keys it knows. */
const [PREFER_MS, PREFERRED_MAX] = [2_000, 200];
/** Below this share of holds on keys that no other client wants, any holder will do. */
const PRIVATE_SHARE = 0.2;

export function catchHolder(
  world: World,
  folder: string,
  share: number,
  moment: TrapSetting["moment"],
): Catch {
  let [caught, isOver] = [undefined as ReturnType<typeof caughtIn>, false];
  const note = (isOn: boolean) =>
    caught && world.journal.condition(world.now(), caught.client, "blocked", isOn);
  const look = async (): Promise<Caught> => {
    while (!isOver && (caught = caughtIn(folder)) === undefined) await world.sleep(LOOK_MS);
    note(!isOver);
    return { client: world.clients.indexOf(caught?.client ?? "") + 1, at: caught?.at ?? world.now() };
  };
  setTrap(folder, { moment, share, typicalMs: typicalHoldMs(world), preferred: preferredKeys(world) });
  return {
    caught: look(),
    release() {
      isOver = true;
      clearTrap(folder);
      note(false);
    },
  };
}

/** The lower median of the holds that have ended, except those that a fault interrupted. Half of all holds last at least this long. */
function typicalHoldMs(world: World): number {
  const history = world.journal.history();
  const conditions = eventsOf(history, "condition");
  const lengths = leasesOf(history).flatMap(({ client, acquiredAt: from, endedAt: to }) =>
    to <= world.now() && common([{ from, to }], pausesOf(conditions, client)).length === 0 ? [to - from] : [],
  );
  return lengths.sort((a, b) => a - b)[(lengths.length - 1) >> 1] ?? 0;
}

/** A fault shows nothing on a key that no other client wants. */
function preferredKeys(world: World): TrapSetting["preferred"] {
  const history = world.journal.history();
  const [shared, grants] = [sharedKeysOf(history, world.notes), eventsOf(history, "acquired")];
  const alone = grants.filter(({ keys }) => !keys.some((key) => shared.has(key)));
  if (shared.size === 0 || alone.length < PRIVATE_SHARE * grants.length) return undefined;
  return { keys: [...shared].slice(-PREFERRED_MAX), until: world.now() + PREFER_MS };
}

/** More keys would make each of them wait longer for its turn with the stranger. */
const CONTENDED_MAX = 50;

/** The latest keys that more than one client has wanted. A semaphore of another library is no string, so a stranger cannot hold it. */
export function contendedKeys({ journal, notes }: World): string[] {
  const history = journal.history();
  const permits = new Set(
    eventsOf(history, "acquired").flatMap(({ op, shared = [] }) => (isForeign(op) ? shared : [])),
  );
  // Only requests have the keys as the servers know them.
  const sent = new Set(notesOf(notes, "wants").map(({ key }) => key));
  return [...sharedKeysOf(history, notes)]
    .filter((key) => sent.has(key) && !permits.has(key))
    .slice(-CONTENDED_MAX);
}
