/** A voter and its admission, on a link that runs the real script at once, unless a test interferes. */
import { expect } from "vitest";

import { VirtualClock } from "../../lab/sim/virtual-clock.ts";
import type { Source } from "../../src/mandate/mandate.ts";
import { resolveOptions } from "../../src/options/settings.ts";
import { Outbox } from "../../src/quorum/outbox.ts";
import type { AnsweredAt, ConnectionEvents, Failed } from "../../src/redis/connection.ts";
import type { Link } from "../../src/redis/link.ts";
import type { Query } from "../../src/redis/reader.ts";
import type { Peers } from "../../src/single/admission.ts";
import { RedisVoter } from "../../src/single/redis-voter.ts";
import type { Answer, Receipt } from "../../src/single/voter.ts";
import { parseHead } from "../../src/table/calls.ts";
import { type Words, wordsOf } from "../../src/table/words.ts";
import { at, LONE, Server } from "./table/server.ts";

export const [RUN, FIRST, SECOND] = ["a".repeat(40), "b".repeat(40), "c".repeat(40)];
export const headOf = (state = "1", name = "old", dateUs: number | "" = 0) =>
  `1|${state}|master_replid:${FIRST}|${name}|${dateUs}|new||`;
export const LOCK = {
  kind: "lock",
  keys: ["k"],
  shape: "x",
  holder: "alice",
  ttlMs: 1_000,
  fence: 0,
  keeper: "-",
  from: "-",
} as const;
const { kind: _kind, ...RELEASED } = LOCK;

type VoterOf = (link: Link, peers: Peers, source: Source | undefined) => RedisVoter;
const redisVoterOf: VoterOf = (link, peers, source) => new RedisVoter(link, 2, peers, source);

export class Site {
  readonly clock = new VirtualClock();
  readonly server: Server;
  readonly voter: RedisVoter;
  info: Record<string, string | undefined> = { redis_version: "7.0.0", run_id: RUN, master_replid: FIRST };
  statistics = "cmdstat_info:calls=1";
  hasScript = 1;
  replicas = 0;
  aheadMs = 0;
  /** What has been sent, and what the voter has told its peers. */
  readonly log: string[] = [];
  /** By command or operation: what happens instead, once. An error is thrown, and a function runs first. */
  readonly instead = new Map<string, unknown>();
  readonly source: { -readonly [Name in keyof Source]: Source[Name] } = {
    lastsMs: undefined,
    succession: undefined,
    confirm: async () => ({}),
  };
  lastWords: readonly string[] = [];
  readonly link;
  readonly peers;
  events!: ConnectionEvents;

  constructor(head = headOf(), options = {}, terms = LONE, voterOf = redisVoterOf) {
    const settings = resolveOptions({ mode: "single", nodes: ["redis://a"], ...options });
    this.server = new Server(terms, head);
    const say = (step: string) => () => void this.log.push(step);
    this.link = {
      name: "a",
      keyPrefix: "",
      isReady: true,
      session: 1,
      phase: "open",
      quietForMs: 77,
      isListening: true,
      lastError: { cause: "other", detail: "gone" },
      server: {
        connection: { health: undefined as object | undefined },
        identify: (id: string) => this.log.push(`is ${id?.[0]}`),
        runOnReturn: ([, words]: Words[]) => this.log.push(`bequeaths ${words?.list[3]}`),
      },
      open: (events: ConnectionEvents) => (this.events = events),
      redial: say("redial"),
      listen: say("listen"),
      stopListening: say("stop"),
      close: async () => say("close")(),
      call: (...words: (string | number)[]) =>
        this.#send(
          words.slice(0, words[0] === "SCRIPT" || words[1] === "commandstats" ? 2 : 1).join(" "),
          words.map(String),
        ),
      read: <T>({ ask }: Query<T>) => ask(this.link),
      ask: (words: Words[]) => new Promise((answered, failed) => this.link.run(words, 0, answered, failed)),
      run: ([, ...parts]: Words[], _: number, answered: AnsweredAt, failed: Failed): void => {
        const words = wordsOf(parts);
        this.#send(words[Number(words[0]) + 1] ?? "", words).then(
          (reply) => answered(reply, this.clock.now()),
          failed,
        );
      },
    };
    const voters: RedisVoter[] = [];
    this.peers = {
      outbox: new Outbox(voters, this.clock),
      settings,
      terms: { ...terms, isGuarded: settings.isGuarded },
      waiter: "me",
      twin: undefined as object | undefined,
      objection: undefined as string | undefined,
      clock: Object.assign(this.clock, { steadyNow: () => this.clock.now() }),
      background: this.clock,
      random: () => 0,
      unique: () => `${this.log.length}`,
      noteHorizons: (read: unknown[]) => read.length > 0 && this.log.push("horizons"),
      horizonMs: () => terms.horizonMs,
      timeUs: () => at(-7),
      twinOf: () => this.peers.twin,
      objectionTo: () => this.peers.objection,
      onTime: (_: unknown, { nowUs, askedAt, answeredAt }: Record<string, number>) => {
        this.log.push("time");
        this.voter.clock.observe({
          low: nowUs! - 1_000 * answeredAt!,
          high: nowUs! - 1_000 * askedAt!,
          at: answeredAt!,
        });
      },
      onMarkAhead: (_: unknown, ms: number) => this.log.push(`ahead ${ms}`),
      onChange: () => this.voter.restate(),
    };
    this.voter = voterOf(this.link as unknown as Link, this.peers as unknown as Peers, this.source);
    voters[this.voter.index] = this.voter;
    this.voter.open();
  }

  static async up(...given: ConstructorParameters<typeof Site>): Promise<Site> {
    const site = new Site(...given);
    await site.during(() => site.events.up());
    return site;
  }

  get head() {
    return parseHead(this.server.head);
  }

  get state(): string {
    const { kind, state, takes } = this.voter.standing;
    return `${kind} ${state} ${takes}`;
  }

  /** Resolves to the log of this step. */
  async during(step: () => unknown, ms = 0): Promise<string[]> {
    this.log.length = 0;
    void step();
    await this.clock.advance(ms);
    return this.log;
  }

  examine(): Promise<string[]> {
    return this.during(() => this.voter.examine());
  }

  reconnect(): Promise<string[]> {
    Object.assign(this.link, { isReady: true, session: this.link.session + 1 });
    return this.during(() => this.events.up());
  }

  /** Every answer that the ballot hears. */
  async take(request = {}, ms = 0): Promise<Partial<Answer & { incarnation: object }>[]> {
    const answers: Answer[] = [];
    await this.during(
      () =>
        this.peers.outbox.take(
          {
            ...LOCK,
            ...request,
            hear: (server, answer) => void (expect(server).toBe(this.voter.index), answers.push(answer)),
          },
          1 << this.voter.index,
        ),
      ms,
    );
    return answers;
  }

  async give(until = 9_000, ms = 0): Promise<Receipt[]> {
    const receipts: Receipt[] = [];
    await this.during(
      () =>
        this.peers.outbox.give(
          { ...RELEASED, wakes: true, until, hear: (_, receipt) => void receipts.push(receipt) },
          1 << this.voter.index,
        ),
      ms,
    );
    return receipts;
  }

  async #send(name: string, words: string[]): Promise<unknown> {
    const instead = this.instead.get(name);
    this.instead.delete(name);
    this.log.push(name);
    if (instead instanceof Error) throw instead;
    if (typeof instead === "function") await instead();
    else if (instead !== undefined) return instead;
    const info = Object.entries(this.info)
      .flatMap(([field, value]) => (value === undefined ? [] : `${field}:${value}`))
      .join("\n");
    const replies: Record<string, unknown> = {
      INFO: info,
      "INFO commandstats": this.statistics,
      "SCRIPT EXISTS": [this.hasScript],
      "SCRIPT LOAD": "",
      WAIT: this.replicas,
      CLUSTER: "",
    };
    this.server.process = info;
    if (name === "take") this.lastWords = words;
    this.server.to(this.clock.now() + this.aheadMs);
    return (
      replies[name] ?? (name === "EVAL" ? this.server.evaluate(words.slice(1)) : this.server.run(...words))
    );
  }
}
