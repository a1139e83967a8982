/**
 * A host name, virtual address or proxy names the primary by where a new connection leads (M5). An open connection does not move.
 * Trusted: the kernel relies on this file to try the address again for each mandate, and to say when it last led to this server, and
 * what it refused.
 */
import { outside } from "../../support/callbacks.ts";
import type { Clock, Instant } from "../../clock/clock.ts";
import { Latch } from "../../clock/latch.ts";
import { afterRunning } from "../../clock/running-time.ts";
import {
  type ConnectionTimes,
  type Dialler,
  type DialTerms,
  type Endpoint,
  SESSION_DONE,
} from "../connection.ts";
import type { Confirmation, Refusal } from "../authority.ts";
import { identityOf } from "../identity.ts";
import { withRemedy } from "../remedies.ts";
import { processIdIn } from "../run-id.ts";
import { MAY_BE_FULL, mayBeFull } from "../session/diagnosis.ts";
import { otherTrouble, type Trouble, troubleOf } from "../trouble.ts";
import { Knock, knockAt } from "./knock.ts";
import { addressesOf, hostIn } from "./name-lookups.ts";

const MOVED = "its address leads to another server now";

type Reached = { readonly info: unknown };
type Finding = Reached | (Trouble & { readonly refusal?: Refusal | undefined });

const CLOSED: Finding = otherTrouble("the locker was closed");

export interface Prober {
  readonly dialler: Dialler;
  readonly times: ConnectionTimes;
  /**
   * Equal where a probe would be the same, even if the connections differ. Only a URL has one: the program may edit options during a
   * probe, and a dialler learns of new credentials from its own probes.
   */
  readonly probeIdentity?: string | undefined;
}

/** The probes of a process whose dial has not begun, by their prober or its `probeIdentity`, and whether they knock. `closing` belongs to the one that dials. */
export type UnsentProbes = Map<string, { readonly finding: Promise<Finding>; readonly closing: AbortSignal }>;

export class AddressProbe {
  readonly kind = "address";
  /** The last process that the address has left while it still ran. */
  leftRunId: string | undefined;
  /** Of its host name, when the session began. */
  addresses: readonly { readonly address: string }[] = [];
  readonly #prober: Prober;
  readonly #unsent: UnsentProbes;
  readonly #clock: Clock;
  readonly #leave: (runId: string, reason: string) => Promise<boolean>;
  #reachedAt: Instant = -Infinity;
  readonly #closing = new AbortController();

  /** `leave` ends the session to a process to which the address no longer leads, and resolves to whether that still runs. */
  constructor(
    prober: Prober,
    unsent: UnsentProbes,
    clock: Clock,
    leave: (runId: string, reason: string) => Promise<boolean>,
  ) {
    this.#prober = prober;
    this.#unsent = unsent;
    this.#clock = clock;
    this.#leave = leave;
  }

  /** Call with each new session. The address may have moved since its dial began. */
  noteSession(dialledAt: Instant): void {
    this.#reachedAt = dialledAt;
    this.addresses = addressesOf(hostIn(this.#prober.dialler.name));
  }

  reachedAgoMs(): number {
    return this.#clock.now() - this.#reachedAt;
  }

  async confirm(runId: string, knocks = false, prober: Prober = this.#prober): Promise<Confirmation> {
    const askedAt = this.#clock.now();
    const identity = `${knocks} ${prober.probeIdentity ?? identityOf([this, prober])}`;
    const found = await outside(() => this.#sharedProbe(prober, knocks, identity));
    if ("cause" in found) {
      const fault = `a new connection to its address failed: ${withRemedy(found)}`;
      return { fault, refusal: found.refusal };
    }
    if (processIdIn(found.info) !== runId) {
      if (await this.#leave(runId, MOVED)) this.leftRunId = runId;
      return { fault: MOVED, hasMoved: true };
    }
    this.#reachedAt = Math.max(this.#reachedAt, askedAt);
    return {};
  }

  close(): Promise<void> {
    this.#closing.abort();
    return Promise.resolve();
  }

  /**
   * Callers of one pass of the event loop share a dial. It begins after all of them have asked, so each can time its mandate by its own
   * question (M1). On a slow machine, 200 busy lockers with waits of 500 ms get about 1,000 leases a minute with this, and 20 without.
   */
  async #sharedProbe(prober: Prober, knocks: boolean, identity: string): Promise<Finding> {
    const closing = this.#closing.signal;
    const begin = async () => {
      await new Promise<void>((resolve) => this.#clock.whenRead(resolve));
      this.#unsent.delete(identity);
      return closing.aborted ? CLOSED : this.#probe(prober, knocks);
    };
    const probe = this.#unsent.get(identity) ?? { finding: begin(), closing };
    this.#unsent.set(identity, probe);
    const found = await probe.finding;
    const wasAbandoned = probe.closing.aborted && !closing.aborted;
    return wasAbandoned ? this.#sharedProbe(prober, knocks, identity) : found;
  }

  /** Takes two connect timeouts at most. */
  async #probe(prober: Prober, knocks: boolean): Promise<Finding> {
    const withinMs = 2 * prober.times.connectTimeoutMs;
    const life = new AbortController();
    const latch = new Latch(this.#clock, withinMs, [this.#closing.signal], afterRunning);
    const inTime = <T>(work: Promise<T>) => Promise.race([latch.settled, work]);
    const knock = new Knock(knocks);
    let endpoint: Endpoint | undefined;
    const { dialler, times } = prober;
    const terms: ProbeTerms = {
      signal: life.signal,
      connectsTo: (dialled: Endpoint) => {
        endpoint = dialled;
        knock.through(() => knockAt(dialled, life.signal));
      },
      connectTimeoutMs: times.connectTimeoutMs,
      unref: times.unref,
      clock: this.#clock,
    };
    try {
      if (dialler.knock !== undefined) knock.through(dialler.knock.bind(undefined, terms));
      const found = await inTime(reach(dialler, terms, sectionWithId));
      if (found === undefined) return otherTrouble(`no answer within ${withinMs} ms`);
      if ("info" in found) return found;
      if (mayBeFull(found, endpoint))
        return { ...found, detail: found.detail + MAY_BE_FULL, refusal: "connection" };
      return { ...found, refusal: await inTime(knock.refusalAfter(found.cause)) };
    } finally {
      latch.settle();
      life.abort(SESSION_DONE);
    }
  }
}

type ProbeTerms = Omit<DialTerms, "ended">;

type Info = (...sections: string[]) => Promise<unknown>;

async function sectionWithId(info: Info): Promise<unknown> {
  const server = await info("server");
  return processIdIn(server) === undefined ? info("replication") : server;
}

/** Reads INFO on a new connection. */
function reach(
  dialler: Dialler,
  terms: ProbeTerms,
  read: (info: Info) => Promise<unknown>,
): Promise<Reached | Trouble> {
  return new Promise((resolve) => {
    const ended = (reason: unknown) => resolve(troubleOf(reason));
    const ask = async (): Promise<void> => {
      const session = await dialler.open({
        ...terms,
        ended,
        beginsWithQueries: true,
        reusesCredentials: true,
      });
      resolve({ info: await read((...sections) => session.send(["INFO", ...sections])) });
    };
    ask().catch(ended);
  });
}
