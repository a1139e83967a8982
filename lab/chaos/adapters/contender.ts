/** A process that contends for a lock through its adapter. What it reports goes into the history as claims. */
import { messageOf } from "../../../src/for-lab.ts";
import type { Claim, ClientHistory } from "../client/client-history.ts";
import { monotonicMs } from "../machine/monotonic.ts";
import { within } from "../machine/wait-for.ts";
import { Defect } from "../client/worker.ts";
import type { AdapterProcess } from "./adapter-process.ts";
import {
  type Ability,
  type Greeting,
  type Hello,
  type Notice,
  problemsOfHello,
  type Reply,
  type Request,
} from "./messages.ts";

/** A reply to acquire, with `at` and `askedAt` on the referee's clock. */
export type Answer = Reply & { readonly askedAt: number };

export interface AcquireTerms {
  /** Default: that of the scenario. */
  readonly key?: string;
  readonly ttlMs: number;
  readonly waitMs: number;
  /** Whether the library extends the lock by itself. */
  readonly keep?: boolean;
  /** How long the referee waits for the reply; default `waitMs` + 500. Libraries that count retries take longer. */
  readonly patienceMs?: number;
}

/** Ten JVMs that start together on two cores need more than a minute. */
const HELLO_MS = 120_000;
export const REPLY_MS = 10_000;

export class Contender {
  readonly adapter: AdapterProcess;
  readonly history: ClientHistory;
  /** When the library reported losses. */
  readonly signals: number[] = [];
  hello: Hello | undefined;
  /** The last lock, until it is released or lost. It may have expired. */
  claim: Claim | undefined;
  isKilled = false;
  readonly #defaultKey: string;
  /** Of the last acquire. */
  #key: string;
  #askedAt = 0;
  #pending: Promise<Answer | undefined> | undefined;
  #isWaiting = false;

  constructor(adapter: AdapterProcess, history: ClientHistory, key: string) {
    this.adapter = adapter;
    this.history = history;
    this.#key = this.#defaultKey = key;
    adapter.onNotice((notice) => this.#noticed(notice));
  }

  async start(greeting: Greeting): Promise<void> {
    const hello = await within(this.#unlessKilled(this.adapter.hello(greeting)), HELLO_MS);
    if (hello === undefined) throw new Error(`the adapter did not reply to hello; ${this.adapter.log}`);
    if (hello.ok === false) throw new Error(`the adapter could not connect: ${hello.why}`);
    const problems = problemsOfHello(hello);
    if (problems.length > 0) throw new Defect(problems.join("; "));
    await this.adapter.calibrate();
    this.hello = hello;
  }

  can(ability: Ability): boolean {
    return this.hello?.can.includes(ability) === true;
  }

  /** Undefined without a reply in time. The next call then waits for that reply: an adapter takes one request at a time. */
  async acquire(terms: AcquireTerms): Promise<Answer | undefined> {
    this.#isWaiting = true;
    this.#pending ??= this.#acquire(terms).finally(() => (this.#pending = undefined));
    const answer = await within(this.#pending, terms.patienceMs ?? terms.waitMs + 500);
    this.#isWaiting = false;
    return answer;
  }

  /** `isReplyLate`: without an `until`, the TTL counts from the request, as a careful caller would count it. */
  async extend(ttlMs: number, isReplyLate = false): Promise<Reply | undefined> {
    const askedAt = monotonicMs();
    const reply = await within(this.ask({ do: "extend", ttlMs }), REPLY_MS + ttlMs);
    const leftMs = isReplyLate ? askedAt + ttlMs - monotonicMs() : ttlMs;
    if (reply?.ok === true) this.#begin(reply, leftMs, this.claim?.fence);
    return reply;
  }

  release(patienceMs: number = REPLY_MS): Promise<Reply | undefined> {
    this.#end();
    return within(this.ask({ do: "release" }), patienceMs);
  }

  kill(): Promise<void> {
    this.isKilled = true;
    this.#end();
    return this.adapter.kill();
  }

  /** Undefined if the adapter was killed. Rejects if it ends by itself. */
  ask(request: Request): Promise<Reply | undefined> {
    this.#askedAt = monotonicMs();
    return this.#unlessKilled(this.adapter.request(request));
  }

  #unlessKilled<T>(asked: Promise<T>): Promise<T | undefined> {
    return asked.catch((error: unknown) => {
      if (this.isKilled) return undefined;
      throw new Defect(messageOf(error));
    });
  }

  async #acquire({ key, ttlMs, waitMs, keep = false }: AcquireTerms): Promise<Answer | undefined> {
    this.#key = key ?? this.#defaultKey;
    const askedAt = monotonicMs();
    const reply = await this.ask({ do: "acquire", key: this.#key, ttlMs, waitMs: Math.ceil(waitMs), keep });
    if (reply === undefined) return undefined;
    const answer = { ...reply, askedAt, at: Math.max(askedAt, this.adapter.toOurs(reply.at)) };
    if (reply.ok !== true) this.history.refused(askedAt, [this.#key], reply.why ?? "refused");
    else if (this.#isWaiting) this.#begin(keep ? { ...reply, until: Infinity } : reply, ttlMs);
    else
      return this.release().then(() => ({ ...answer, ok: false, why: "granted after the caller gave up" }));
    return answer;
  }

  /** The uncertainty of the adapter's clock shortens the claim at both ends. */
  #begin(reply: Omit<Reply, "id">, ttlMs: number, fence = this.can("fence") ? reply.fence : undefined): void {
    if (this.isKilled) return;
    const { adapter } = this;
    const at = Math.min(adapter.toOurs(reply.at) + adapter.offsetErrorMs, monotonicMs());
    const until = adapter.toOurs(reply.until ?? reply.at + ttlMs) - adapter.offsetErrorMs;
    this.#end(undefined, at);
    this.claim = this.history.claim({
      key: this.#key,
      fence,
      askedAt: Math.min(at, this.#askedAt),
      at,
      until,
    });
    // A loss that arrives in the same chunk as the grant is processed first.
    if ((this.signals.at(-1) ?? -Infinity) >= adapter.toOurs(reply.at)) this.#end("lost", at);
  }

  #noticed(notice: Notice): void {
    const at = this.adapter.toOurs(notice.at);
    if (notice.event === "holds") return this.#begin(notice, Infinity, notice.fence);
    if (notice.event === "lost") this.signals.push(at);
    this.#end(notice.event === "lost" ? "lost" : undefined, at - this.adapter.offsetErrorMs);
  }

  #end(why?: "lost", at?: number): void {
    this.claim?.end(why, at);
    this.claim = undefined;
  }
}
