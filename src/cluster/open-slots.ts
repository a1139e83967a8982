/**
 * Finds the hash slots that are being moved, and deletes their seals, since a move may be undone without its keys (D5).
 * Trusted: the kernel relies on this file to report an incarnation as ended only if the primary lacks the slot's seal (spec/audit.md).
 */
import type { Clock, Instant } from "../clock/clock.ts";
import { type Ends, hasAborted, sleep } from "../clock/latch.ts";
import { sealsOf } from "../node/key-names.ts";
import { ownKeysOf } from "../node/reserved-names.ts";
import type { Connection } from "../redis/connection.ts";
import { askedAddressOf, isReply, troubleOf } from "../redis/trouble.ts";
import { emptyPrimariesIn, type ListedNode } from "./slot-map.ts";
import { tagOf } from "./slots.ts";

/** An ordinary resharding moves a slot in less time. */
const STUCK_MS = 1_000;
const POLL_MS = 100;
/** A message names no more slots than this. */
const NAMED_MAX = 5;

export const OPEN_SLOT_ADVICE = "finish the resharding, or run `redis-cli --cluster fix`";

/** Hears what a server shows of the rest of its cluster. */
export interface Peers {
  /** Gets each slot that the server imports and has keys of, whether or not its owner still migrates it. */
  onImported(slot: number): void;
  /** Gets each primary without slots. The slot map leaves it out, but it may be importing its first. */
  onEmptyPrimary(node: ListedNode): void;
}

/** The open slots of one server. */
export class OpenSlots {
  readonly #server: Pick<Connection, "call" | "session">;
  readonly #mayWrite: boolean;
  readonly #peers: Peers;
  /** The slots whose incarnation is about to be ended. That happens after all requests whose refusals can arrive meanwhile. */
  readonly #ending = new Set<number>();
  /** The session that is refused CLUSTER NODES. */
  #blindSession: number | undefined;

  constructor(server: Pick<Connection, "call" | "session">, mayWrite: boolean, peers: Peers) {
    this.#server = server;
    this.#mayWrite = mayWrite;
    this.#peers = peers;
  }

  /** A server that fails to reply shows none. */
  async find(): Promise<number[]> {
    const { session } = this.#server;
    if (session === this.#blindSession) return [];
    try {
      const answer = await this.#server.call("CLUSTER", "NODES");
      const [migrating, importing] = [slotsIn(answer, MIGRATING), slotsIn(answer, IMPORTING)];
      for (const slot of migrating) this.note(slot);
      for (const node of emptyPrimariesIn(answer)) this.#peers.onEmptyPrimary(node);
      for (const slot of importing) void this.#checkImport(slot);
      return [...migrating, ...importing];
    } catch (error) {
      const { cause } = troubleOf(error);
      if (isReply(cause) && cause !== "busy" && cause !== "loading") this.#blindSession = session;
      return [];
    }
  }

  /** A repair may copy those keys over the owner's, and leave its marker. Without the count, there may be some. */
  async #checkImport(slot: number): Promise<void> {
    const count = await this.#server.call("CLUSTER", "COUNTKEYSINSLOT", slot).catch(() => undefined);
    if (count !== 0) this.#peers.onImported(slot);
  }

  /** Call whenever the slot is found open. */
  note(slot: number): void {
    if (this.#ending.has(slot)) return;
    this.#ending.add(slot);
    void this.endIncarnation(slot).then(() => this.#ending.delete(slot));
  }

  /** Whether the server has no incarnation of the slot now. An ASK says that the seal has left, or was deleted before. */
  async endIncarnation(slot: number): Promise<boolean> {
    if (!this.#mayWrite) return false;
    return this.#server.call("DEL", ...sealsOf(ownKeysOf(tagOf(slot)).marker)).then(
      () => true,
      (error: unknown) => askedAddressOf(error) !== undefined,
    );
  }
}

const [MIGRATING, IMPORTING] = [/\[(\d+)->-/g, /\[(\d+)-<-/g];

function slotsIn(answer: unknown, pattern: RegExp): number[] {
  return Array.from(String(answer).matchAll(pattern), ([, slot]) => Number(slot));
}

/** The slots that a server is migrating or importing, by its reply to CLUSTER NODES. */
export function openSlotsIn(answer: unknown): number[] {
  return [...slotsIn(answer, MIGRATING), ...slotsIn(answer, IMPORTING)];
}

/**
 * Waits for the moves that are under way now, and returns the slots that are still open at the deadline, or after a second if that is
 * later. If `find` fails, there are none.
 */
export async function stuckSlots(
  find: () => Promise<number[]>,
  clock: Clock,
  deadline: Instant,
  ends: Ends = [],
): Promise<number[]> {
  const read = () => find().catch((): number[] => []);
  const until = Math.max(deadline, clock.now() + STUCK_MS);
  let slots = await read();
  while (slots.length > 0 && clock.now() < until && !hasAborted(ends)) {
    await sleep(clock, Math.min(POLL_MS, until - clock.now()), ends);
    const open = new Set(await read());
    slots = slots.filter((slot) => open.has(slot));
  }
  return slots;
}

export function describeOpenSlots(slots: readonly number[]): string {
  const more = slots.length > NAMED_MAX ? ` and ${slots.length - NAMED_MAX} more` : "";
  const named =
    slots.length === 1 ? `slot ${slots[0]} is` : `slots ${slots.slice(0, NAMED_MAX).join(", ")}${more} are`;
  return `${named} being moved to another server, and no new lock is granted there meanwhile`;
}
