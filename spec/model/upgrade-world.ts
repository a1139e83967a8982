/** Clients of 0.8.0 and today's on one key. Today's run the real Lua and `rules.ts`. A round reaches one quorum, and the rest of it is lost. */
import { SortedSet } from "../../lab/sim/redis/sorted-set.ts";
import * as rules from "../../src/rules.ts";
import * as calls from "../../src/table/calls.ts";
import { FIELDS, TABLE } from "../../src/table/names.ts";
import { type Words, wordsOf } from "../../src/table/words.ts";
import { bridgedCall, prolonging } from "../../src/upgrade/bridge.ts";
import { markerBeside } from "../../src/upgrade/stored.ts";
import { EMPTY, type Servers } from "./servers.ts";
import * as old from "./upgrade-release.ts";

// `Servers` tells two contents apart by their texts.
SortedSet.prototype.toString = function (this: SortedSet) {
  return this.members.join();
};

export const START_US = 1.8e15;
export const TTL_MS = 2_000;
export const HEAD = "1|1|master_replid:abc|first@1+1|0|new||";

interface Lease extends old.OldLock {
  readonly isOld: boolean;
  readonly keeper: string;
  readonly validUntilUs: number;
  /** False once it is released, detached or revoked. */
  readonly isHeld: boolean;
}

export interface State {
  readonly data: readonly number[];
  readonly nowUs: number;
  readonly leases: readonly Lease[];
}

export class World {
  data: number[];
  nowUs: number;
  leases: Lease[];
  /** What the last event has broken. */
  violation: string | undefined;
  readonly terms: rules.Terms;
  readonly #redis: Servers;
  #skewsMs: readonly number[];

  constructor(redis: Servers, skewsMs: readonly number[], state?: State) {
    const servers = skewsMs.length;
    const clockWindowMs = servers > 1 ? 100 : 0;
    this.terms = {
      servers,
      clockWindowMs,
      driftFactor: 0.01,
      horizonMs: 10_000,
      isGuarded: true,
      hasForeignClients: false,
    };
    this.#redis = redis;
    this.#skewsMs = skewsMs;
    this.data = [...(state?.data ?? skewsMs.map(() => EMPTY))];
    this.nowUs = state?.nowUs ?? START_US;
    this.leases = [...(state?.leases ?? [])];
    for (const server of state === undefined ? this.all : []) {
      this.send(server)("HSET", TABLE, FIELDS.head, HEAD, FIELDS.mark, "1");
      this.send(server)("SET", markerBeside(TABLE), old.markerOf(START_US - 1e9, 10_000));
    }
  }

  get all(): number[] {
    return [...this.#skewsMs.keys()];
  }

  get state(): State {
    return { data: this.data, nowUs: this.nowUs, leases: this.leases };
  }

  send(server: number): old.Send {
    return (...words) => {
      const { data, reply } = this.#redis.run(this.data[server] as number, 0, this.#timeOf(server), words);
      this.data[server] = data;
      return reply;
    };
  }

  /** Its clock is a TTL ahead for one attempt, which gets no other vote. */
  jump(server: number): void {
    const skewsMs = this.#skewsMs;
    this.#skewsMs = skewsMs.with(server, 2 * TTL_MS);
    this.acquire([server], false);
    this.#skewsMs = skewsMs;
  }

  /** Its estimate of the time is the median clock's, or `errorMs` off. */
  acquireOld(quorum: readonly number[], isShared: boolean, errorMs = 0): void {
    const tauUs = this.all.map((each) => this.#timeOf(each)).sort((a, b) => a - b)[this.all.length >> 1];
    const fences = quorum.map((each) => old.largestFence(this.send(each), this.#timeOf(each)) + 1);
    const fence = Math.max(Number(tauUs) + 1_000 * errorMs, ...fences);
    const lock = { holder: `old#${fence}.${this.leases.length}`, fence, isShared };
    const votes = quorum.map((each) =>
      old.acquire(this.send(each), this.#timeOf(each), lock, TTL_MS, this.#leadUs),
    );
    if (votes.every(Boolean)) this.#enter({ ...lock, isOld: true, keeper: "" });
    else for (const each of quorum) old.release(this.send(each), this.#timeOf(each), lock, this.#leadUs);
  }

  acquire(quorum: readonly number[], isShared: boolean): boolean {
    const lock = { holder: `new#a.${this.leases.length}`, fence: 0, isShared, isOld: false, keeper: "-" };
    const win = rules.count(this.#take(quorum, lock, "lock", isShared ? "s" : "x"), this.terms);
    if (win === undefined) this.release(quorum, lock);
    else this.#enter({ ...lock, fence: win.fence });
    return win !== undefined;
  }

  /** Its lease may have ended, since a token doesn't know that. */
  adopt(quorum: readonly number[], at: number): boolean {
    const token = this.end(at);
    const lock = { ...token, isOld: false, keeper: `b@${token.fence}` };
    const win = rules.count(this.#take(quorum, lock, "lock", token.isShared ? "r" : "t"), this.terms);
    const disown = { op: "disown", keys: [old.KEY], holder: lock.holder, keeper: lock.keeper } as const;
    if (win === undefined)
      for (const each of quorum) this.#run(each, calls.order(disown, { prefix: "", waiter: "" }));
    else if (this.leases.slice(at + 1).some((later) => conflict(later, token)))
      this.violation = "a lease goes on after another holder";
    else this.leases[at] = { ...lock, isHeld: true, validUntilUs: this.#validUntilUs };
    return win !== undefined;
  }

  /** For an adoption that waits. Its lease may have ended. */
  prolong(servers: readonly number[], at: number): void {
    for (const each of servers) this.#run(each, prolonging(TABLE, [old.KEY], this.end(at).holder));
  }

  /** Of today's lease that is valid. Nobody can have had its key, so the votes need no stamps. */
  extend(quorum: readonly number[], at: number): void {
    const lease = this.leases[at] as Lease;
    if (this.#take(quorum, lease, "extend", lease.isShared ? "s" : "x").length === quorum.length)
      this.leases[at] = { ...lease, validUntilUs: this.#validUntilUs };
  }

  end(at: number): Lease {
    return (this.leases[at] = { ...(this.leases[at] as Lease), isHeld: false });
  }

  release(servers: readonly number[], lock: Omit<Lease, "isHeld" | "validUntilUs">): void {
    for (const each of servers)
      if (lock.isOld) old.release(this.send(each), this.#timeOf(each), lock, this.#leadUs);
      else this.#run(each, calls.give([{ ...lock, keys: [old.KEY], from: lock.keeper, wakes: false }]));
  }

  revoke(at: number): void {
    const order = { op: "revoke", keys: [old.KEY], holder: this.end(at).holder } as const;
    for (const each of this.all) this.#run(each, calls.order(order, { prefix: "", waiter: "" }));
  }

  isValid({ isHeld, validUntilUs }: Lease): boolean {
    return isHeld && this.nowUs < validUntilUs;
  }

  get #leadUs(): number {
    return rules.leadUs(this.terms) || 1e6;
  }

  get #validUntilUs(): number {
    return this.nowUs + 1_000 * rules.validityMs(TTL_MS, this.terms);
  }

  #timeOf(server: number): number {
    return this.nowUs + 1_000 * Number(this.#skewsMs[server]);
  }

  #enter(lock: Omit<Lease, "isHeld" | "validUntilUs">): void {
    const rivals = this.leases.filter((each) => conflict(each, lock));
    if (rivals.some((each) => this.isValid(each))) this.violation = "two holders";
    else if (rivals.some(({ fence }) => fence >= lock.fence)) this.violation = "a fence doesn't rise";
    this.leases.push({ ...lock, isHeld: true, validUntilUs: this.#validUntilUs });
  }

  #take(
    servers: readonly number[],
    lock: old.OldLock & { keeper: string },
    kind: calls.Kind,
    shape: string,
  ): rules.Vote[] {
    const { terms } = this;
    const request = { ...lock, keys: [old.KEY], from: lock.keeper, kind, shape, ttlMs: TTL_MS };
    const words = calls.take([request], { terms, prefix: "", self: calls.selfOf(terms, "me") });
    return servers.flatMap((server) => {
      const reply = this.#run(server, words, new calls.Known(HEAD, "")) as calls.Taken;
      const answers = calls.answersIn(reply, [request], server, calls.parseHead(HEAD));
      return answers.filter((answer) => answer.reason === undefined);
    });
  }

  #run(server: number, ...words: Words[]): unknown {
    const bridged = bridgedCall([calls.BY_HASH, ...words], this.terms.horizonMs);
    const reply = this.send(server)(...wordsOf(bridged?.slice(1) ?? words));
    return bridged === undefined ? reply : (reply as unknown[])[0];
  }
}

function conflict(one: old.OldLock, other: old.OldLock): boolean {
  return !(one.isShared && other.isShared);
}
