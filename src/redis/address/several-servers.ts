/**
 * Refuses an address that leads to several independent primaries, as a load balancer or a Kubernetes Service does: each process would lock
 * on the one that it happened to reach. A second connection shows that. Further ones tell it from a move, which never leads back.
 */
import type { Clock } from "../../clock/clock.ts";
import { Latch } from "../../clock/latch.ts";
import { afterRunning } from "../../clock/running-time.ts";
import { type ConnectionTimes, type Dialler, SESSION_DONE } from "../connection.ts";
import type { Query, Reader } from "../reader.ts";
import { otherTrouble, TroubleError } from "../trouble.ts";
import { processIdIn } from "../run-id.ts";

/** A balancer that picks one of two servers at random passes fewer than one series in 10^8. Each move of an address costs as many. */
const SERIES = 32;

const SEVERAL = { cause: "several-servers", detail: "its address leads to several servers" } as const;
const MOVED = otherTrouble("its address leads to another server now");

const PRIMARY: Query<string | undefined> = {
  name: "independent primary",
  ask: (server) => server.call("INFO").then(primaryIn, () => undefined),
};

export interface AddressOwner {
  readonly dialler: Dialler;
  readonly times: ConnectionTimes;
  /** One for each IP address of the host name, if it has several. */
  diallersByAddress(): readonly Dialler[];
}

export class SeveralServers {
  readonly #owner: AddressOwner;
  readonly #clock: Clock;
  readonly #closing = new AbortController();
  /** `suspect`: two connections have differed, so a whole series must agree. */
  #state: "unknown" | "suspect" | "single" = "unknown";
  #runId: string | undefined;
  /** The second connection of the first dial. */
  #early: Promise<string | undefined> | undefined;
  #hasDialled = false;
  /** Outlives a dial, which may time out first. */
  #series: Promise<boolean> | undefined;

  constructor(owner: AddressOwner, clock: Clock) {
    this.#owner = owner;
    this.#clock = clock;
  }

  /** Call when a dial opens its socket. The first one gets its second connection now, so that the check adds no round trip. */
  noteDial(): void {
    if (!this.#hasDialled) this.#early = this.#probe(this.#owner.dialler);
    this.#hasDialled = true;
  }

  /** Rejects if the session of this greeting must not be used. */
  async vet(greeting: Reader): Promise<void> {
    if (this.#state === "single") return;
    const second = this.#early ?? this.#probe(this.#owner.dialler);
    this.#early = undefined;
    const own = await greeting.read(PRIMARY);
    if (own === undefined) return this.#pass();
    const isSuspect = this.#state === "suspect" || (await this.#leadsElsewhere(own, second));
    this.#state = isSuspect ? "suspect" : "single";
    if (!isSuspect) return;
    this.#series ??= this.#findSeveral().finally(() => (this.#series = undefined));
    throw new TroubleError((await this.#series) ? SEVERAL : MOVED);
  }

  /** Call with the run id of each reading. After a change, true says to end the session. Its quarantine covers the time until then. */
  async isSuspectAfter(runId: string): Promise<boolean> {
    const former = this.#runId ?? runId;
    this.#runId = runId;
    if (former === runId || !(await this.#leadsElsewhere(runId, this.#probe(this.#owner.dialler))))
      return false;
    this.#state = "suspect";
    return true;
  }

  /** Call when a dial has failed: its second connection says nothing about the next. */
  noteFailure(): void {
    this.#early = undefined;
  }

  close(): void {
    this.#closing.abort();
  }

  /** The session's server shows nothing to compare. A suspicion stays, since the next session may reach another. */
  #pass(): void {
    if (this.#state === "unknown") this.#state = "single";
  }

  /** A connection that fails, or takes long, shows nothing. */
  async #leadsElsewhere(own: string, second: Promise<string | undefined>): Promise<boolean> {
    const { times } = this.#owner;
    const probes = [second, ...this.#probeAddresses()];
    const late = new Latch(this.#clock, times.connectTimeoutMs / 2, [this.#closing.signal], afterRunning);
    const found = await Promise.all(probes.map((probe) => Promise.race([probe, late.settled])));
    late.settle();
    return found.some((each) => each !== undefined && each !== own);
  }

  async #findSeveral(): Promise<boolean> {
    const byAddress = await Promise.all(this.#probeAddresses());
    if (new Set(byAddress.filter((each) => each !== undefined)).size > 1) return true;
    const turns: string[] = [];
    for (let count = 0; count < SERIES; count++) {
      const found = await this.#probe(this.#owner.dialler);
      if (found === undefined || found === turns.at(-1)) continue;
      if (turns.includes(found)) return true;
      turns.push(found);
    }
    this.#state = "unknown";
    return false;
  }

  #probeAddresses(): Promise<string | undefined>[] {
    return this.#owner.diallersByAddress().map((dialler) => this.#probe(dialler));
  }

  async #probe(dialler: Dialler): Promise<string | undefined> {
    const { connectTimeoutMs, unref } = this.#owner.times;
    const [life, clock, closing] = [new AbortController(), this.#clock, this.#closing.signal];
    if (closing.aborted) return undefined;
    const late = new Latch(clock, 2 * connectTimeoutMs, [closing], afterRunning);
    const terms = {
      signal: life.signal,
      connectTimeoutMs,
      unref,
      clock,
      beginsWithQueries: true,
      reusesCredentials: true,
    };
    const ask = async () => (await dialler.open({ ...terms, ended: () => late.settle() })).send(["INFO"]);
    const found = await Promise.race([late.settled, ask().then(primaryIn, () => undefined)]);
    late.settle();
    life.abort(SESSION_DONE);
    return found;
  }
}

/** Undefined for a server that hides its ids, and for a replica or a promoted one, since an address moves in a failover. */
function primaryIn(reply: unknown): string | undefined {
  const info = String(reply);
  if (/^(role:slave|master_replid2:0*[1-9a-f]|cluster_enabled:1)/m.test(info)) return undefined;
  return processIdIn(info);
}
