/**
 * Begins and dates the incarnations of a primary's slots (T1, M7). With a guard, it also does so for those that nobody uses. Otherwise a
 * slot's quarantine would begin with its first lock, hours after a failover.
 * Kernel: one holder and rising fences depend on this file.
 */
import { sleep } from "../clock/latch.ts";
import type { Link } from "../redis/link.ts";
import { DATE_SLACK_US, type Peers } from "../single/admission.ts";
import { isRight, nextHead } from "../single/incarnations.ts";
import * as reading from "../single/reading.ts";
import { outside } from "../support/callbacks.ts";
import * as calls from "../table/calls.ts";
import { FIELDS } from "../table/names.ts";
import { tableOf } from "./slots.ts";

/** A larger batch would delay locks on the same connection by more than a few ms. */
const SLOTS_AT_ONCE = 64;
/** No lock waits for `init`. */
const INIT_SLOTS = 512;
/** After a batch that another client has seen to. It doubles, so that many clients share the work. */
const PAUSE_MS = { least: 50, most: 2_000 } as const;

/** A slot's head, as it was last read or written. */
export interface SlotHead {
  readonly slot: number;
  text: string;
  head: calls.Head | undefined;
  isRolledBack: boolean;
  /** Whether this client has written it. */
  isAmended: boolean;
}

/** What the tables need of their primary's voter. */
export interface TablesOwner {
  readonly link: Link;
  readonly slots: readonly number[];
  readonly hasSeenUse: boolean;
  confirmDate(slots: readonly number[]): Promise<boolean>;
  noteHead(found: SlotHead): void;
}

export class SlotTables {
  readonly #owner: TablesOwner;
  readonly #peers: Peers;
  readonly #closing = new AbortController();
  /** The slots of the next batch that calls wait for, and the text of each head that is from an older table. */
  #asked: { readonly slots: Map<number, string | undefined>; readonly tended: Promise<unknown> } | undefined;
  /** The slots that the walk has yet to see to. */
  #left: number[] = [];
  #isWalking = false;
  #lookedAt = -Infinity;

  constructor(owner: TablesOwner, peers: Peers) {
    this.#owner = owner;
    this.#peers = peers;
  }

  /** Resolves once the slot's head is right and dated, or that has failed. The calls of one turn share their requests. */
  tend(slot: number, rolledBack?: string): Promise<unknown> {
    const slots = new Map<number, string | undefined>();
    const send = async () => {
      await new Promise<void>((read) => this.#peers.clock.whenRead(read));
      this.#asked = undefined;
      // Other slots of this server will need the same.
      if (await this.#tend([...slots.keys()], slots)) this.walk(this.#isWalking ? [] : this.#owner.slots);
    };
    this.#asked ??= { slots, tended: outside(send) };
    this.#asked.slots.set(slot, this.#asked.slots.get(slot) ?? rolledBack);
    return this.#asked.tended;
  }

  /** For slots in quarantine. */
  lookAgain(slots: readonly number[]): void {
    const now = this.#peers.clock.coarseNow();
    if (now < this.#lookedAt + PAUSE_MS.most / 4) return;
    this.#lookedAt = now;
    void this.#tend(slots);
  }

  /** Sees to these slots in the background. */
  walk(slots: readonly number[]): void {
    const { settings } = this.#peers;
    if (!settings.isGuarded || settings.readOnly || slots.length === 0) return;
    this.#left = [...new Set([...this.#left, ...slots])];
    if (!this.#isWalking) outside(() => void this.#walk());
  }

  /** For `init`: the heads of all slots, after it has begun those that were due. It ends the walk, whose dates `init` would replace. */
  async readAll(): Promise<SlotHead[]> {
    const found: SlotHead[] = [];
    this.#left = [];
    for (const slots of inBatches(this.#owner.slots, INIT_SLOTS))
      found.push(...(await this.#begin(slots).catch(() => [])));
    return found;
  }

  /** Dates these incarnations at 0, and no later ones (C13). */
  async declare(seen: readonly SlotHead[]): Promise<void> {
    const declare = async (found: SlotHead): Promise<void> => {
      const name = found.head?.name;
      // Another client may be dating it.
      for (let tries = 0; tries < 3 && found.head?.name === name && Number(found.head?.dateUs) > 0; tries++)
        await this.#amend(found, { ...(found.head as calls.Head), dateUs: 0 });
      this.#owner.noteHead(found);
    };
    for (const batch of inBatches(seen, INIT_SLOTS)) await Promise.all(batch.map(declare));
  }

  close(): void {
    this.#closing.abort();
  }

  async #walk(): Promise<void> {
    const { background } = this.#peers;
    const { signal } = this.#closing;
    this.#isWalking = true;
    for (let pauseMs = 0; this.#left.length > 0 && !signal.aborted;) {
      const slots = this.#left.splice(
        Math.floor(this.#peers.random() * (this.#left.length / SLOTS_AT_ONCE)) * SLOTS_AT_ONCE,
        SLOTS_AT_ONCE,
      );
      const hasAmended = await this.#tend(slots);
      if (hasAmended === undefined) this.#left.push(...slots);
      pauseMs = hasAmended === true ? 0 : Math.min(Math.max(PAUSE_MS.least, 2 * pauseMs), PAUSE_MS.most);
      if (this.#left.length > 0) await sleep(background, pauseMs, [signal]);
    }
    this.#isWalking = false;
  }

  /** Resolves to whether it has written a head; undefined if it has to be repeated. */
  async #tend(
    slots: readonly number[],
    rolledBack?: ReadonlyMap<number, string | undefined>,
  ): Promise<boolean | undefined> {
    try {
      const found = await this.#begin(slots, rolledBack);
      const isDated = await this.#date(found);
      for (const each of found) this.#owner.noteHead(each);
      return isDated ? found.some(({ isAmended }) => isAmended) : undefined;
    } catch {
      return undefined;
    }
  }

  /** Leaves out the slots that the server doesn't serve. */
  async #begin(
    slots: readonly number[],
    rolledBack?: ReadonlyMap<number, string | undefined>,
  ): Promise<SlotHead[]> {
    const [{ link }, { settings }] = [this.#owner, this.#peers];
    const read = async (slot: number): Promise<SlotHead> => {
      const [stored] = (await link.call("HMGET", tableOf(slot), FIELDS.head)) as [string | null];
      const text = stored ?? "";
      return {
        slot,
        text,
        head: calls.parseHead(text),
        isRolledBack: rolledBack?.get(slot) === text,
        isAmended: false,
      };
    };
    const [info, readings] = await Promise.all([reading.readInfo(link), Promise.allSettled(slots.map(read))]);
    const found = readings.flatMap((each) => (each.status === "fulfilled" ? each.value : []));
    const seenIn = ({ head: stored, isRolledBack }: SlotHead) => ({
      stored,
      isRolledBack,
      hasSeenUse: this.#owner.hasSeenUse || stored?.isUsed === true || (stored?.past ?? "new") !== "new",
    });
    const due = found.filter(
      (each) => (each.text === "" || each.head !== undefined) && !isRight(seenIn(each), info, settings),
    );
    if (due.length === 0 || settings.readOnly) return found;
    const statistics = await reading.readStatistics(link, info);
    await Promise.all(
      due.map((each) =>
        this.#amend(each, nextHead(seenIn(each), info, statistics, settings, this.#peers.unique())),
      ),
    );
    return found.filter(({ head }) => head?.process === reading.processOf(info));
  }

  /** A client without a guard dates nothing, since it asks no other primary. False if the cluster hasn't confirmed the server. */
  async #date(found: readonly SlotHead[]): Promise<boolean> {
    const { clock, settings } = this.#peers;
    const latestUs = this.#peers.timeUs(clock.coarseNow()) + DATE_SLACK_US;
    const undated = found.filter(({ head }) => Number(head?.dateUs) > latestUs);
    if (undated.length === 0 || !settings.isGuarded || settings.readOnly) return true;
    const { link } = this.#owner;
    const { session } = link;
    if (!(await this.#owner.confirmDate(undated.map(({ slot }) => slot)))) return false;
    const { nowUs } = await reading.readTime(link, clock);
    if (link.session !== session) return false;
    const later = undated.filter(({ head }) => Number(head?.dateUs) > nowUs);
    await Promise.all(
      later.map((each) => this.#amend(each, { ...(each.head as calls.Head), dateUs: nowUs })),
    );
    return true;
  }

  /** Unless another client has been faster, or the slot is leaving. */
  async #amend(found: SlotHead, head: calls.Head): Promise<void> {
    const reply = await this.#owner.link
      .ask([calls.BY_HASH, calls.amend(found.text, head, false, tableOf(found.slot))])
      .catch(() => undefined);
    if (!Array.isArray(reply)) return;
    found.text = typeof reply[1] === "string" ? reply[1] : "";
    found.head = calls.parseHead(found.text);
    found.isAmended = true;
  }
}

function* inBatches<T>(all: readonly T[], size: number): Generator<T[]> {
  for (let from = 0; from < all.length; from += size) yield all.slice(from, from + size);
}
