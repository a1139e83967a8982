/** The real script on one simulated Redis, whose time a test moves. */
import { ErrorReply, type Surroundings } from "../../../lab/sim/redis/command.ts";
import { Commands } from "../../../lab/sim/redis/commands.ts";
import { Keyspace } from "../../../lab/sim/redis/keyspace.ts";
import { isFailure } from "../../../lab/sim/redis/lua.ts";
import type { Terms } from "../../../src/rules.ts";
import * as calls from "../../../src/table/calls.ts";
import { FIELDS, noticeChannel, OWN_PREFIX, TABLE } from "../../../src/table/names.ts";
import { LUA } from "../../../src/table/script.ts";
import { keysIn, snapshotIn } from "../../../src/table/snapshot.ts";

/** The server's time after so many ms. */
export const at = (ms: number): number => 1_800_000_000_000_000 + Math.round(1_000 * ms);

export const LONE: Terms = {
  servers: 1,
  clockWindowMs: 0,
  driftFactor: 0.085,
  horizonMs: 10_000,
  isGuarded: true,
  hasForeignClients: false,
};
export const QUORUM: Terms = { ...LONE, servers: 3, clockWindowMs: 100 };

const PROCESS = "master_replid:first";
export const USED = `1|1|${PROCESS}|old@${at(-60_000)}+5|0|new||`;
export const unused = (dateUs: number | "" = 0, beganUs = at(-60_000)): string =>
  `1|0|${PROCESS}|young@${beganUs}+5|${dateUs}|new||`;

/** The script without its short ways. */
export const ONLY_RULES = LUA.replace("local granted", "has_line = true local granted");

export type Asked = Partial<calls.Request> & { readonly key?: string };

export class Server {
  nowUs = at(0);
  process = PROCESS;
  /** What a script reads of `INFO commandstats`. Undefined if it may not. */
  statistics: string | undefined = "";
  isFull = false;
  /** Whether calls come as in a half moved slot, with the table as their only key (M8). */
  isApart = false;
  script = LUA;
  /** The waiters that listen, and what they have heard. */
  readonly heard = new Map<string, string[]>();
  /** Those of the last call. */
  commands: string[] = [];
  readonly table: string;
  readonly #data = new Keyspace();
  readonly #terms: Terms;

  constructor(terms = LONE, head = USED, table: string = TABLE) {
    this.#terms = terms;
    this.table = table;
    if (head !== "") this.run("HSET", table, FIELDS.head, head, FIELDS.mark, "5");
  }

  to(ms: number): this {
    this.nowUs = at(ms);
    return this;
  }

  /** A command, or a call of the script. */
  run(...words: string[]): unknown {
    const publish = (channel: string, message: string) =>
      this.heard.get(channel.slice(noticeChannel("").length))?.push(message) !== undefined;
    const refuses = this.isFull ? "growth" : undefined;
    const server: Surroundings = {
      refuses,
      isReplica: false,
      info: (section) => this.#info(section),
      cluster: () => "",
      publish,
      random: () => 0,
    };
    const commands = new Commands(this.#data, server, this.nowUs);
    const isScript = /^\d/.test(words[0] ?? "");
    const call = this.isApart
      ? ["1", this.table, "apart", `${Number(words[0]) - 1}`, ...words.slice(2)]
      : words;
    const reply = isScript ? commands.evaluate(this.script, call) : commands.run(words);
    if (isScript)
      this.commands = commands.calls.map(([name = ""]) => name).filter((name) => !/^\d/.test(name));
    if (isFailure(reply)) throw new Error(reply.err);
    return reply;
  }

  /** The words after EVAL. */
  evaluate([script = "", ...words]: readonly string[]): unknown {
    const own = this.script;
    this.script = script;
    try {
      return this.run(...words);
    } finally {
      this.script = own;
    }
  }

  #info(section: string | undefined): string {
    const text = section === "commandstats" ? this.statistics : this.process;
    if (text === undefined) throw new ErrorReply("NOPERM");
    return text;
  }

  /** The raw reply. By default, alice takes a new lock on `k` for 1 s. */
  ask(
    asked: readonly Asked[],
    {
      terms = this.#terms,
      waiter = "me",
      head = this.head ?? "",
      checksProcess = true,
      ...caller
    }: Partial<calls.Caller> & { waiter?: string; head?: string; checksProcess?: boolean } = {},
  ) {
    const requests = asked.map(({ key = "k", keys = [key], keeper = "-", ...rest }): calls.Request => ({
      kind: "lock",
      holder: "alice",
      ttlMs: 1_000,
      fence: 0,
      from: keeper,
      shape: "x".repeat(keys.length),
      keys,
      keeper,
      ...rest,
    }));
    const own = { terms, self: calls.selfOf(terms, waiter), prefix: "", table: this.table, ...caller };
    const known = new calls.Known(head, checksProcess ? (calls.parseHead(head)?.process ?? PROCESS) : "");
    return this.run(...calls.take(requests as [calls.Request], own).list, ...known.list) as calls.Taken;
  }

  takeAll(...[asked, caller]: Parameters<Server["ask"]>) {
    const reply = this.ask(asked, caller);
    return calls.answersIn(reply, asked, 0, calls.parseHead(this.head));
  }

  take(asked: Asked = {}, caller?: Parameters<Server["ask"]>[1]) {
    return this.takeAll([asked], caller)[0] as Partial<Omit<calls.Grant, "reason"> & calls.Refusal>;
  }

  /** "granted", or the reason. */
  verdict(...given: Parameters<Server["take"]>): string {
    return this.take(...given).reason ?? "granted";
  }

  give(...given: (Partial<calls.Release> & { key?: string })[]): unknown {
    const releases = (given.length > 0 ? given : [{}]).map(({ key = "k", keeper = "-", ...rest }) => ({
      keys: [key],
      holder: "alice",
      fence: 0,
      keeper,
      from: keeper,
      wakes: true,
      ...rest,
    }));
    const words = calls.give(releases as [calls.Release], "", this.table);
    return this.run(...words.list) || [];
  }

  order(order: calls.Order, waiter = "me"): unknown {
    return this.run(...calls.order(order, { prefix: "", table: this.table, waiter }).list);
  }

  read(...keys: string[]) {
    return snapshotIn(this.run(...calls.read(keys, "", this.table).list));
  }

  field(name: string): string | undefined {
    return (this.run("HGET", this.table, name) as string | null) ?? undefined;
  }

  get head(): string | undefined {
    return this.field(FIELDS.head);
  }

  get mark(): number {
    return Number(this.field(FIELDS.mark));
  }

  get fields(): Map<string, string> {
    const words = this.run("HGETALL", this.table) as string[];
    return new Map(
      words.flatMap((field, index) => (index % 2 === 0 ? [[field, words[index + 1] ?? ""] as const] : [])),
    );
  }

  /** The fields other than the head and the mark. */
  get rest(): string[] {
    return [...this.fields.keys()]
      .map((field) => field.replace(OWN_PREFIX, ""))
      .filter((field) => field !== "head" && field !== "mark")
      .sort();
  }

  /** Also one that has ended, but none that is revoked. */
  entry(holder = "alice", key = "k") {
    return new Map(keysIn(this.fields, 0)).get(key)?.entries.find((entry) => entry.holder === holder);
  }

  /** With the plain keys `a` to `c`. Only the general rules delete the note that somebody has waited. */
  get state(): unknown[] {
    const fields = [...this.fields].filter(([field]) => !field.endsWith(":waiting"));
    return [Object.fromEntries(fields), ["a", "b", "c"].map((key) => this.plain(key))];
  }

  /** Its value and its TTL. */
  plain(key = "k"): unknown[] {
    return [this.run("GET", key), this.run("PTTL", key)];
  }
}

export const NO_PLAIN_KEY = [null, -2];
