/** One locker's requests to its servers: which share a call, and when they are sent. */
import { type Clock, nextMicrotask } from "../clock/clock.ts";
import { type Ballot, Batch, type Releaser, type Voter } from "../single/voter.ts";
import { outside } from "../support/callbacks.ts";
import { canShareCall, canShareRelease, type Lock } from "../table/calls.ts";

/** A call blocks its server for a few µs for each lock. A larger one would delay other clients. */
const BATCH_MAX = 64;
/** Lua's stack has room for about 8,000, and one lock may have half of that. */
const BATCH_KEYS_MAX = 2_000;

export class Outbox {
  readonly #voters: readonly Voter[];
  readonly #clock: Clock;
  /** In the order of sending, so that no extension follows its lock's release or keeping, and a key's next lock follows its release. */
  #renewals: Batch<Ballot>[] = [];
  #releases: Batch<Releaser>[] = [];
  #locks: Batch<Ballot>[] = [];
  #isFlushDue = false;

  constructor(voters: readonly Voter[], clock: Clock) {
    this.#voters = voters;
    this.#clock = clock;
  }

  /** An idle server gets a new lock at once. Renewals are due together, and nobody waits for them. `servers` has one bit for each. */
  take(ballot: Ballot, servers: number): void {
    const { kind } = ballot;
    const slot = this.#slotOf(ballot);
    if (kind === "lock" && this.#findsIdle(servers))
      return this.#send(new Batch(ballot, servers, slot), take);
    this.#plan(
      add(
        kind === "lock" || kind === "keep" ? this.#locks : this.#renewals,
        ballot,
        servers,
        slot,
        canShareCall,
      ),
    );
  }

  /** It gets a release at once too, since an exit handler has no next microtask. */
  give(releaser: Releaser, servers: number): void {
    const slot = this.#slotOf(releaser);
    if (this.#findsIdle(servers)) this.#send(new Batch(releaser, servers, slot), give);
    else this.#plan(add(this.#releases, releaser, servers, slot, canShareRelease));
  }

  readonly flush = (): void => {
    const renewals = this.#renewals;
    const releases = this.#releases;
    const locks = this.#locks;
    this.#isFlushDue = false;
    if (renewals.length > 0) this.#renewals = [];
    if (releases.length > 0) this.#releases = [];
    if (locks.length > 0) this.#locks = [];
    for (const batch of renewals) this.#send(batch, take);
    for (const batch of releases) this.#send(batch, give);
    for (const batch of locks) this.#send(batch, take);
  };

  #slotOf({ keys }: Lock): number | undefined {
    return this.#voters[0]?.slotOf?.(keys[0]);
  }

  #findsIdle(servers: number): boolean {
    const voters = this.#voters;
    for (let server = 0; server < voters.length && !this.#isFlushDue; server++)
      if (servers & (1 << server) && voters[server]?.isIdle === true) return true;
    return false;
  }

  /** The requests of one microtask turn share a call. A full one leaves at once, so that the servers work while the next fills. */
  #plan(length: number): void {
    if (length >= BATCH_MAX) return outside(this.flush);
    // The call serves all of them, so it must not inherit this one's async context.
    if (!this.#isFlushDue) outside(() => nextMicrotask(this.flush));
    this.#isFlushDue = true;
  }

  #send<Each>(batch: Batch<Each>, send: (voter: Voter, batch: Batch<Each>) => void): void {
    const voters = this.#voters;
    batch.sentAt = this.#clock.coarseNow();
    for (let server = 0; server < voters.length; server++)
      if (batch.servers & (1 << server)) send(voters[server] as Voter, batch);
  }
}

const take = (voter: Voter, batch: Batch<Ballot>): void => voter.take(batch);
const give = (voter: Voter, batch: Batch<Releaser>): void => voter.give(batch);

/** Returns the length of the batch that has got the request. */
function add<Each extends Lock>(
  batches: Batch<Each>[],
  each: Each,
  servers: number,
  slot: number | undefined,
  canShare: (one: Each, other: Each) => boolean,
): number {
  const { length } = each.keys;
  for (const { requests, servers: others, slot: theirs } of batches)
    if (
      theirs === slot &&
      others === servers &&
      requests[0].keys.length === length &&
      (requests.length + 1) * length <= BATCH_KEYS_MAX &&
      canShare(requests[0], each)
    )
      return requests.push(each);
  batches.push(new Batch(each, servers, slot));
  return 1;
}
