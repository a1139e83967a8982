/**
 * One Redis server, as all lockers of a process with equal inputs share it: a connection for requests, one for notices while a call
 * waits, one queue, one limit and one reading of each fact. Lockers use it through a `Link`; it closes with the last one.
 * Trusted: the kernel relies on this file to give no older reading than was asked for (spec/audit.md).
 */
import type { Cause } from "../support/cause.ts";
import type { Clock, Instant } from "../clock/clock.ts";
import { Latch } from "../clock/latch.ts";
import { AddressProbe, type UnsentProbes } from "./address/address-probe.ts";
import { type AddressOwner, SeveralServers } from "./address/several-servers.ts";
import {
  type AuthorityReply,
  ConnectionEndedError,
  type ConnectionEvents,
  type Dialler,
  type Reading,
} from "./connection.ts";
import { type DialEvents, DialledConnection } from "./session/dialled-connection.ts";
import { LeftReleases } from "./requests/left-releases.ts";
import { createLimit, type Limit } from "./requests/limit.ts";
import { Notices } from "./requests/notices.ts";
import { ReplicaWaits } from "./requests/replica-waits.ts";
import { RequestQueue } from "./requests/request-queue.ts";
import { Sentinels } from "./sentinel/sentinels.ts";
import { Refusals } from "./session/refusals.ts";

export interface ServerUser extends ConnectionEvents, AddressOwner {
  /** Equal for users that may share a server; changes when the program edits its options. */
  readonly identity: () => string;
  /** Leaves this server for the one with the user's present identity. */
  rejoin(): void;
}

/** How long `close` waits for a new session that can take the releases which were lost with the last one (K7). */
const LAST_DIAL_MS = 2_000;

const ROLE: Reading<unknown> = { name: "role", ask: (server) => server.call("INFO", "replication") };

export class Server {
  readonly connection: DialledConnection;
  readonly authority: Sentinels | AddressProbe;
  readonly notices: Notices;
  readonly queue: RequestQueue = new RequestQueue();
  readonly limit: Limit;
  readonly replicas: ReplicaWaits;
  readonly leftReleases: LeftReleases;
  readonly users: Set<ServerUser> = new Set();
  /** Of the inputs with which the session was made; undefined if they have changed, so that no locker joins. */
  #identity: string | undefined;
  /** Of the first user, whose input every dial reads. */
  readonly #dialledIdentity: () => string;
  readonly #clock: Clock;
  readonly #readings = new Map<string, { sentAt: Instant; readonly result: Promise<unknown> }>();
  /** Users that joined an open session, and await its next reply or the next dial. */
  readonly #joining = new Set<ServerUser>();
  /** Undefined where Sentinels or a cluster name the server. */
  readonly #several: SeveralServers | undefined;
  #runId: string | undefined;
  #lastDial: Latch | undefined;

  constructor(first: ServerUser, clock: Clock, chance: () => number, probes: UnsentProbes) {
    const { dialler, times, identity } = first;
    this.#identity = identity();
    this.#dialledIdentity = identity;
    this.#clock = clock;
    this.limit = createLimit(clock);
    const skipBackoff = () => {
      if (!this.connection.isReady) this.connection.open();
    };
    const sentinels =
      dialler.sentinels && new Sentinels(dialler.sentinels, { ...times, chance }, clock, skipBackoff);
    const leave = (runId: string, reason: string) => runId === this.#runId && this.connection.break(reason);
    this.authority = sentinels ?? new AddressProbe(first, probes, clock, leave);
    this.#several = times.isOneServer === true && !sentinels ? new SeveralServers(first, clock) : undefined;
    const toPrimary = sentinels ? through(sentinels, dialler) : dialler;
    const connect = (events: DialEvents) =>
      new DialledConnection(toPrimary, { ...times, chance }, clock, events);
    const dials = () => void this.#moveChangedUsers();
    this.notices = new Notices((events) => connect({ ...events, dials }), dialler.sharesChannels === true);
    const refusals = new Refusals(clock, times.connectTimeoutMs);
    let [dialled, dialledAt] = ["", -Infinity];
    this.connection = connect({
      dials: () => ([dialledAt, dialled] = [clock.now(), this.#moveChangedUsers()]),
      connects: () => this.#several?.noteDial(),
      vet: (greeting) => this.#several?.vet(greeting),
      greet: (greeting) => {
        for (const user of this.users) user.greet?.(greeting);
      },
      up: (greeting) => {
        if (this.authority.kind === "address") this.authority.noteSession(dialledAt);
        this.#readings.clear();
        this.#joining.clear();
        this.leftReleases.send();
        this.#lastDial?.settle();
        if (this.#moveChangedUsers() === dialled) this.#identity = dialled;
        for (const user of Array.from(this.users)) user.up(greeting);
      },
      down: (found) => {
        const named = sentinels && this.connection.phase === "down" ? sentinels.noteOutage(found) : found;
        const trouble = refusals.dated(named, dialledAt);
        if (this.connection.phase === "down") this.#lastDial?.settle();
        this.identify(undefined);
        this.#several?.noteFailure();
        for (const user of Array.from(this.users)) if (!this.#joining.delete(user)) user.down(trouble);
      },
    });
    this.leftReleases = new LeftReleases(this.connection);
    this.replicas = new ReplicaWaits(this.connection, clock);
  }

  /** Where the Sentinels have led the connection; undefined without Sentinels. */
  get primaryAddress(): string | undefined {
    return this.authority.kind === "sentinel" ? this.authority.address : undefined;
  }

  async close(): Promise<void> {
    const { connection } = this;
    this.#several?.close();
    if (connection.isReady) await connection.drained();
    if (this.leftReleases.hasUnsent && ["doubted", "reconnecting"].includes(connection.phase)) {
      this.#lastDial = new Latch(this.#clock, LAST_DIAL_MS);
      await this.#lastDial.settled;
      await connection.drained();
    }
    await Promise.all([connection.close(true), this.authority.close()]);
  }

  redial(cause: Cause | undefined): void {
    if (cause === "replica" && this.authority.kind === "sentinel") this.authority.noteFailure();
    this.connection.redial();
  }

  accepts(identity: string): boolean {
    return identity === this.#identity && identity === this.#dialledIdentity();
  }

  /**
   * A probe of `user`'s own, if the options that a dial reads have changed since the session was made, and are no longer its options.
   * A probe through those says nothing about its address (P3), and the server might count that probe's refusal (P6).
   */
  probeIfEdited(runId: string, knocks: boolean, user: ServerUser): Promise<AuthorityReply> | undefined {
    if (this.authority.kind !== "address" || !this.users.has(user)) return undefined;
    const dialled = this.#dialledIdentity();
    const isEdited = dialled !== this.#identity && dialled !== user.identity();
    return isEdited ? this.authority.confirm(runId, knocks, user) : undefined;
  }

  /** A new locker inherits neither the backoff of earlier ones, nor a session whose server died or was demoted unnoticed. */
  join(user: ServerUser): void {
    const { connection, users } = this;
    users.add(user);
    if (!connection.isReady) return connection.open();
    this.#joining.add(user);
    const replied = () => this.#joining.delete(user) && users.has(user) && user.up();
    this.read(ROLE).then(
      (info) => (String(info).includes("role:slave") ? connection.open() : replied()),
      (error) => error instanceof ConnectionEndedError || replied(),
    );
  }

  /** Sends away the users whose options differ from those that a dial reads now, and returns the identity of these. */
  #moveChangedUsers(): string {
    const dialled = this.#dialledIdentity();
    if (dialled !== this.#identity) this.#identity = undefined;
    for (const user of this.users)
      if (user.identity !== this.#dialledIdentity && user.identity() !== dialled) user.rejoin();
    return dialled;
  }

  /** A subscriber sends nothing, so it cannot notice that its server died or that the name leads to another one. */
  identify(runId: string | undefined): void {
    if (this.#runId !== undefined && this.#runId !== runId) this.notices.reconnect();
    this.#runId = runId;
    if (runId === undefined) return;
    void this.#several?.isSuspectAfter(runId).then((isSuspect) => {
      if (isSuspect && runId === this.#runId)
        this.connection.break("its address leads to another server too");
    });
  }

  /**
   * Callers of one turn share a reading. It is sent after all of them have asked, so each can time it by its own clock (C2, G8).
   * With `maxAgeMs`, an earlier reading of this session will do.
   */
  read<T>({ name, ask }: Reading<T>, maxAgeMs = 0): Promise<T> {
    const known = this.#readings.get(name);
    if (known !== undefined && this.#clock.coarseNow() - known.sentAt < maxAgeMs)
      return known.result as Promise<T>;
    const result = Promise.resolve().then(() => {
      reading.sentAt = this.#clock.coarseNow();
      if (maxAgeMs === 0) this.#readings.delete(name);
      return ask(this.connection);
    });
    const reading = { sentAt: Infinity, result };
    this.#readings.set(name, reading);
    result.catch(() => this.#readings.delete(name));
    return result;
  }
}

function through(sentinels: Sentinels, dialler: Dialler): Dialler {
  return {
    name: dialler.name,
    get connectionName() {
      return dialler.connectionName;
    },
    open: (terms) => sentinels.open(terms),
  };
}
