/**
 * Clients that follow src/rules.ts, servers that run the script in src/table/lua, and a referee. The state is plain data, which a search copies
 * and compares. Times are in ms by the reference clock, which the clients' clocks follow exactly: the solver covers their drift.
 */
import type * as production from "../../src/rules.ts";
import type { Stamp, Stamps, Terms, Vote } from "../../src/rules.ts";
import * as calls from "../../src/table/calls.ts";
import { FIELDS, TABLE } from "../../src/table/names.ts";
import { snapshotIn } from "../../src/table/snapshot.ts";
import { wordsOf } from "../../src/table/words.ts";
import { EMPTY, idOf, type Servers } from "./servers.ts";

export type Rules = typeof production;

export const [WINDOW_MS, HORIZON_MS] = [100, 1_000];
/** The key that other programs touch. */
export const PLAIN_KEY = "k";
/** The value of another library's lock. */
const FOREIGN = "foreign";
/** With as many digits as a real time. */
const EPOCH_US = 1.8e15;

const ORDERER = { prefix: "", waiter: "w" };
/** The clients know this one, so that its calls take the usual path. */
const OLD_HEAD = `1|1|${idOf(0)}|old|1|new||`;
const KNOWN = new calls.Known(OLD_HEAD, idOf(0));

export interface Server {
  data: number;
  disk: number;
  /** Counts its restarts. */
  process: number;
  aheadMs: number;
}

export interface Wish {
  readonly keys?: readonly string[];
  readonly isShared?: boolean;
  readonly ttlMs?: number;
}

export interface Lease extends calls.Lock {
  fence: number;
  readonly ttlMs: number;
  readonly hasWritten: boolean;
  isShared: boolean;
  state: "asking" | "held" | "forced" | "detached" | "ended";
  validUntil: number;
  stamps: (Stamp | undefined)[];
  round:
    | {
        readonly startedAt: number;
        readonly ttlMs: number;
        readonly stamps: Stamps;
        votes: Vote[];
        readonly isLate: boolean;
        hasWon?: true;
      }
    | undefined;
  rounds: number;
  /** For the referee: the largest fence that was there before it asked, and whether a conflicting lease has begun since it did. */
  readonly floor: number;
  isOvertaken: boolean | "by a library";
}

export interface Message {
  readonly server: number;
  readonly words: readonly string[];
  /** The lease and the round for which its reply is a vote. */
  readonly of?: readonly [lease: number, round: number];
}

export interface State {
  now: number;
  names: number;
  readonly servers: Server[];
  readonly leases: Lease[];
  /** In transit. */
  messages: Message[];
  /** Until when another library's client has a key on a quorum. */
  foreignUntil: number;
  /** Nothing keeps such a client out then, but no lease may go on after it. */
  hasLostPlainKey?: boolean;
  /** A forced release may have gone with it. */
  hasLostTable?: boolean;
  violation?: string;
}

export interface Setting {
  readonly rules: Rules;
  readonly redis: Servers;
  readonly terms: Terms;
  /** The clients of a lone server know its right time, as connected ones do (C8). */
  readonly reckons?: boolean | undefined;
}

export function termsOf(servers: number, more?: Partial<Terms>): Terms {
  const times = { clockWindowMs: servers > 1 ? WINDOW_MS : 0, driftFactor: 0, horizonMs: HORIZON_MS };
  return { servers, ...times, isGuarded: true, hasForeignClients: false, ...more };
}

export class World {
  readonly state: State;
  readonly setting: Setting;

  /** Without a state, the servers have long been in use. */
  constructor(setting: Setting, state?: State) {
    const servers = () =>
      Array.from({ length: setting.terms.servers }, () => ({
        data: EMPTY,
        disk: EMPTY,
        process: 0,
        aheadMs: 0,
      }));
    this.setting = setting;
    this.state = state ?? { now: 0, names: 0, servers: servers(), leases: [], messages: [], foreignUntil: 0 };
    for (const server of state === undefined ? this.all : []) {
      this.run(server, ["HSET", TABLE, FIELDS.head, OLD_HEAD]);
      this.server(server).disk = this.server(server).data;
    }
  }

  get all(): number[] {
    return [...this.state.servers.keys()];
  }

  server(index: number): Server {
    return this.state.servers[index] as Server;
  }

  timeOf(server: number): number {
    return EPOCH_US + (this.state.now + this.server(server).aheadMs) * 1_000;
  }

  run(index: number, words: readonly string[]): unknown {
    const server = this.server(index);
    const { data, reply } = this.setting.redis.run(server.data, server.process, this.timeOf(index), words);
    server.data = data;
    return reply;
  }

  // What happens to servers

  restart(index: number, data: number): void {
    Object.assign(this.server(index), { data, process: this.server(index).process + 1 });
    this.state.hasLostPlainKey = this.state.hasLostTable = true;
    // Nothing shows that another library had the key between a loss and a restart from an older disk (C6).
    for (const lease of this.state.leases)
      if (lease.isOvertaken === "by a library") lease.isOvertaken = false;
  }

  /** A client begins an incarnation if one is due. With a quorum of `clocks`, it returns the request that dates it. */
  meet(server: number, clocks: readonly number[] = []): Message[] {
    const id = idOf(this.server(server).process);
    let text = (this.run(server, ["HGET", TABLE, FIELDS.head]) as string | null) ?? "";
    if (calls.parseHead(text)?.process !== id) {
      const reply = this.run(
        server,
        calls.amend(
          text,
          calls.newHead(String(this.state.names++), { process: id, past: "new", lineage: "", evicted: "" }),
        ).list,
      );
      [, text] = reply as [number, string];
    }
    const head = calls.parseHead(text) as calls.Head;
    const dateUs =
      this.setting.rules.dateOf(
        clocks.map((each) => this.timeOf(each)),
        this.setting.terms,
      ) ?? Infinity;
    return dateUs < head.dateUs ? [{ server, words: calls.amend(text, { ...head, dateUs }).list }] : [];
  }

  /** Another library's client, which asks every server at once and releases nothing. */
  lockPlainKey(): void {
    const { rules, terms } = this.setting;
    const words = ["SET", PLAIN_KEY, FOREIGN, "NX", "PX", String(HORIZON_MS)];
    if (this.all.filter((server) => this.run(server, words) !== null).length < rules.quorumOf(terms.servers))
      return;
    this.state.foreignUntil = this.state.now + HORIZON_MS - 3 * WINDOW_MS;
    for (const lease of this.state.leases.filter(
      ({ state, keys }) => state === "held" && keys.includes(PLAIN_KEY),
    )) {
      if (this.isValid(lease) && !this.state.hasLostPlainKey) this.state.violation ??= "two holders";
      lease.isOvertaken ||= "by a library";
    }
  }

  /** It ends the quarantine as far as the script is concerned. */
  lockUnguarded(servers: readonly number[]): void {
    const request = {
      kind: "lock",
      keys: ["any"],
      shape: "x",
      holder: "u",
      ttlMs: 1,
      fence: 0,
      keeper: "-",
      from: "-",
    } as const;
    const caller = this.caller({ ...this.setting.terms, isGuarded: false });
    for (const server of servers) this.run(server, wordsOf([calls.take([request], caller), KNOWN]));
  }

  // What clients do. Each step returns its requests, and the caller decides which of them arrive, and when.

  acquire({ keys = [PLAIN_KEY], isShared = false, ttlMs = HORIZON_MS }: Wish): Message[] {
    const { leases } = this.state;
    const own = {
      keys,
      holder: `h${leases.length}`,
      keeper: calls.FIRST_KEEPER,
      from: calls.FIRST_KEEPER,
      hasWritten: !isShared,
    };
    const floor = Math.max(0, ...this.#rivalsOf(own).map(({ fence }) => fence));
    const rest = { fence: 0, validUntil: 0, stamps: [], round: undefined, rounds: 0, isOvertaken: false };
    leases.push({ ...own, ...rest, isShared, ttlMs, floor, state: "asking" });
    return this.#ask(leases.at(-1) as Lease, "lock", ttlMs);
  }

  /** Another round of an adoption that has not won. */
  retry(lease: Lease): Message[] {
    return this.#ask(lease, "adopt", HORIZON_MS);
  }

  /** A TTL below the lock's moves only the validity. */
  extend(lease: Lease, ttlMs: number = Math.min(lease.ttlMs, HORIZON_MS)): Message[] {
    return this.#ask(lease, this.isValid(lease) ? "extend" : "confirm", ttlMs);
  }

  /** The extension of a facade's lock. A lease that has ended sends it too, and counts no vote. */
  mend(lease: Lease): Message[] {
    if (lease.state === "ended") return this.#toAll(this.#take(lease, "mend", HORIZON_MS / 2));
    return this.#ask(lease, this.isValid(lease) ? "mend" : "confirm", Math.min(lease.ttlMs, HORIZON_MS));
  }

  downgrade(lease: Lease): Message[] {
    lease.isShared = true;
    return this.extend(lease);
  }

  /** Also undoes an attempt. */
  release(lease: Lease): Message[] {
    const isAdopting = lease.state === "asking" && lease.keeper !== calls.FIRST_KEEPER;
    this.#end(lease, "ended");
    return this.#toAll(
      (isAdopting
        ? calls.order({ ...lease, op: "disown" }, ORDERER)
        : calls.give([{ ...lease, wakes: true }])
      ).list,
    );
  }

  /** Like a finished job. */
  keep(lease: Lease, ttlMs: number): Message[] {
    this.#end(lease, "ended");
    return this.#toAll(this.#take(lease, "keep", ttlMs));
  }

  force(lease: Lease): void {
    lease.state = "forced";
    for (const server of this.all) this.run(server, calls.order({ ...lease, op: "revoke" }, ORDERER).list);
  }

  detach(lease: Lease): void {
    this.#end(lease, "detached");
  }

  adopt(token: Lease): Message[] {
    const { leases } = this.state;
    const keepers = { keeper: `a${leases.length}`, from: token.keeper };
    leases.push({ ...token, ...keepers, stamps: [...token.stamps], state: "asking" });
    return this.#ask(leases.at(-1) as Lease, "adopt", HORIZON_MS);
  }

  /** Of a token that has only its holder. The fence comes from the entries on these servers (C11). */
  adoptByValue(token: Lease, servers: readonly number[]): Message[] {
    const read = servers.map((server) => snapshotIn(this.run(server, calls.read(token.keys, "").list)));
    const entries = read.flatMap(
      ({ keys }) => keys[0]?.entries.find(({ holder }) => holder === token.holder) ?? [],
    );
    const fence = this.setting.rules.fenceIn(entries, this.setting.terms);
    if (fence === undefined) return [];
    if (fence < token.fence) this.state.violation ??= "a wrong fence";
    return this.adopt({ ...token, fence, keeper: calls.FIRST_KEEPER, stamps: [] });
  }

  /** The other library's client hands its lock over (C11). */
  takeOver(): Message[] {
    const keeper = `t${this.state.leases.length}`;
    this.acquire({});
    const lease = Object.assign(this.state.leases.at(-1) as Lease, {
      holder: FOREIGN,
      keeper,
      from: keeper,
      rounds: 0,
    });
    return this.#ask(lease, "lock", HORIZON_MS);
  }

  /** Declares the incarnation that it reads now (C13). */
  declare(server: number): Message[] {
    this.meet(server);
    const text = this.run(server, ["HGET", TABLE, FIELDS.head]) as string;
    return [
      { server, words: calls.amend(text, { ...(calls.parseHead(text) as calls.Head), dateUs: 0 }).list },
    ];
  }

  isValid(lease: Lease): boolean {
    return this.state.now < lease.validUntil;
  }

  /** Executes a request. The result reads its reply. */
  deliver({ server, words, of }: Message): () => void {
    const reply = this.run(server, words);
    return () => {
      const lease = of && this.state.leases[of[0]];
      if (lease?.round === undefined || lease.rounds !== of?.[1]) return;
      const taken = reply as calls.Taken;
      const [answer] = calls.answersIn(taken, [lease], server, calls.parseHead(taken[2] ?? OLD_HEAD));
      if (answer !== undefined && answer.reason === undefined) this.#count(lease, lease.round, answer);
    };
  }

  /** Without a deadline, since no promise may rest on one. */
  caller(terms: Terms = this.setting.terms): calls.Caller {
    const { reckons } = this.setting;
    const reckoned =
      reckons === true ? { nowUs: EPOCH_US + this.state.now * 1_000, slackUs: 0, doubtUs: 0 } : undefined;
    return { terms, prefix: "", self: calls.selfOf(terms, "w"), reckoned };
  }

  #take(lease: Lease, kind: calls.Kind, ttlMs: number): string[] {
    const letter = kind === "lock" && lease.holder === FOREIGN ? "t" : "x";
    const shape = (lease.isShared ? "s" : letter).repeat(lease.keys.length);
    return wordsOf([calls.take([{ ...lease, kind, ttlMs, shape }], this.caller()), KNOWN]);
  }

  #toAll(words: readonly string[]): Message[] {
    return this.all.map((server) => ({ server, words }));
  }

  #ask(lease: Lease, kind: calls.Kind, ttlMs: number): Message[] {
    lease.round = {
      startedAt: this.state.now,
      ttlMs,
      stamps: [...lease.stamps],
      votes: [],
      isLate: lease.isOvertaken !== false,
    };
    const of = [this.state.leases.indexOf(lease), ++lease.rounds] as const;
    const words = this.#take(lease, kind, ttlMs);
    return this.#toAll(words).map((message) => ({ ...message, of }));
  }

  #end(lease: Lease, state: Lease["state"]): void {
    Object.assign(lease, { state, validUntil: 0, round: undefined }, state === "ended" && { stamps: [] });
  }

  /** Goes on counting after a win, so that late votes add their stamps. */
  #count(lease: Lease, round: NonNullable<Lease["round"]>, vote: Vote): void {
    const { rules, terms } = this.setting;
    const validUntil = round.startedAt + rules.validityMs(round.ttlMs, terms);
    if (round.votes.some(({ server }) => server === vote.server)) return;
    round.votes.push(vote);
    const isNew = lease.rounds === 1 && lease.keeper === lease.from;
    const claim = {
      fence: lease.fence,
      stamps: round.stamps,
      isValid: this.isValid(lease),
      validUntil: lease.validUntil,
      isAdoption: lease.state === "asking",
      trustsDisks: !terms.isGuarded,
    };
    const win = rules.count(round.votes, terms, isNew ? undefined : claim);
    if (win === undefined) return;
    // A new lease must be valid at its start. Any other may be in doubt after a round that it has read late.
    if (lease.state === "asking" && this.state.now >= validUntil) return;
    for (const each of win.votes) lease.stamps[each.server] = rules.stampOf(each);
    if (round.hasWon) return;
    round.hasWon = true;
    lease.validUntil = Math.max(lease.validUntil, validUntil);
    if (lease.fence === 0) lease.fence = win.fence;
    this.#judge(lease);
  }

  // The referee

  /** The leases that have begun, and conflict with this one at least in their fences. */
  #rivalsOf(own: Pick<Lease, "keys" | "holder" | "hasWritten">): Lease[] {
    const shares = (other: Lease) => other.keys.some((key) => own.keys.includes(key));
    const hasBegun = ({ fence, holder }: Lease) => fence > 0 && holder !== own.holder;
    return this.state.leases.filter(
      (other) => hasBegun(other) && shares(other) && (own.hasWritten || other.hasWritten),
    );
  }

  #judge(lease: Lease): void {
    const { state } = this;
    const excludes = (other: Lease) => !(other.isShared && lease.isShared);
    // A forced release stops the rounds that begin after the next holder has, unless a server forgets it (T7).
    const isOvertaken =
      lease.state === "forced" ? lease.round?.isLate === true && !state.hasLostTable : lease.isOvertaken;
    if (isOvertaken && this.isValid(lease)) state.violation ??= "a lease goes on after another holder";
    if (lease.state !== "asking") return;
    const isAdoption = lease.keeper !== lease.from;
    const twins = state.leases.filter((other) => other.holder === lease.holder && other.state === "held");
    const rivals = isAdoption ? [] : this.#rivalsOf(lease);
    const others = [...twins, ...this.#rivalsOf(lease).filter(excludes)];
    const isForeign =
      state.now < state.foreignUntil &&
      lease.holder !== FOREIGN &&
      lease.keys.includes(PLAIN_KEY) &&
      !state.hasLostPlainKey;
    if (isForeign || others.some((other) => other.state === "held" && this.isValid(other)))
      state.violation ??= "two holders";
    if (rivals.some(({ fence }) => fence === lease.fence) || lease.fence <= lease.floor)
      state.violation ??= "a wrong fence";
    for (const other of others) other.isOvertaken = true;
    if (lease.holder === FOREIGN) state.foreignUntil = 0;
    lease.state = "held";
  }
}
