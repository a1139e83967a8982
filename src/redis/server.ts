/**
 * One Redis server, as all lockers of a process with equal inputs share it: a connection for requests, one for notices while a call
 * waits, and one reading of each fact. Lockers use it through a `Link`; it closes with the last one.
 * Trusted: the kernel relies on this file to give no older reading than was asked for.
 */
import type { Words } from "../table/words.ts";
import type { Clock } from "../clock/clock.ts";
import { within } from "../clock/latch.ts";
import { AddressProbe, type UnsentProbes } from "./address/address-probe.ts";
import { type AddressOwner, SeveralServers } from "./address/several-servers.ts";
import type { Confirmation } from "./authority.ts";
import { ConnectionEndedError, type ConnectionEvents, type Dialler } from "./connection.ts";
import { Notices } from "./notices.ts";
import type { Query } from "./reader.ts";
import { Sentinels } from "./sentinel/sentinels.ts";
import { type DialEvents, DialledConnection } from "./session/dialled-connection.ts";
import { Refusals } from "./session/refusals.ts";

export interface ServerUser extends ConnectionEvents, AddressOwner {
  /** Equal for users that may share a server; changes when the program edits its options. */
  readonly identity: () => string;
  /** Leaves this server for the one with the user's present identity. */
  rejoin(): void;
}

/** Bounds the memory for closed lockers. Further locks expire by themselves. */
const OWED_MAX = 4_096;
/** How long a server that its address has left gets to show that it still runs. */
const LAST_REPLY_MS = 100;
const ROLE: Query<unknown> = { name: "role", ask: (server) => server.call("INFO", "replication") };

const NOT_CONNECTED: Confirmation = { fault: "not connected" };
const ignore = (): void => {};

export class Server {
  readonly connection: DialledConnection;
  readonly authority: Sentinels | AddressProbe;
  readonly notices: Notices;
  readonly users: Set<ServerUser> = new Set();
  /** Of the inputs with which the session was made; undefined if they have changed, so that no locker joins. */
  #identity: string | undefined;
  /** Of the first user, whose input every dial reads. */
  readonly #dialledIdentity: () => string;
  readonly #readings = new Map<string, Promise<unknown>>();
  /** Users that joined an open session, and await its next reply or the next dial. */
  readonly #joining = new Set<ServerUser>();
  readonly #owed: (readonly Words[])[] = [];
  /** Undefined where Sentinels or a cluster name the server. */
  readonly #several: SeveralServers | undefined;
  readonly #clock: Clock;
  #runId: string | undefined;

  constructor(first: ServerUser, clock: Clock, chance: () => number, probes: UnsentProbes) {
    const { dialler, times, identity } = first;
    this.#identity = identity();
    this.#dialledIdentity = identity;
    this.#clock = clock;
    const skipBackoff = () => this.connection.isReady || this.connection.open();
    const sentinels =
      dialler.sentinels && new Sentinels(dialler.sentinels, { ...times, chance }, clock, skipBackoff);
    this.authority = sentinels ?? new AddressProbe(first, probes, clock, (...why) => this.#leave(...why));
    this.#several = sentinels || times.isOfCluster ? undefined : new SeveralServers(first, clock);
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
        this.#joining.clear();
        for (const command of this.#owed.splice(0))
          this.connection.run(command, clock.coarseNow(), ignore, ignore);
        if (this.#moveChangedUsers() === dialled) this.#identity = dialled;
        for (const user of Array.from(this.users)) user.up(greeting);
      },
      stays: () => this.users.forEach((user) => user.stays?.()),
      down: (found) => {
        const named = sentinels && this.connection.phase === "down" ? sentinels.noteOutage(found) : found;
        const trouble = refusals.dated(named, dialledAt);
        this.identify(undefined);
        this.#several?.noteFailure();
        for (const user of Array.from(this.users)) if (!this.#joining.delete(user)) user.down(trouble);
      },
    });
  }

  async close(): Promise<void> {
    this.#several?.close();
    await Promise.all([this.connection.close(), this.authority.close()]);
  }

  /** Asks whether the process of this session is still the primary. Lockers that ask in one turn share the question. */
  async confirm(runId: string, knocks: boolean, user: ServerUser): Promise<Confirmation> {
    const ask = async () => (this.connection.isReady ? this.authority.confirm(runId, knocks) : NOT_CONNECTED);
    const shared = this.#isEditedFor(user)
      ? undefined
      : await this.read({ name: `mandate ${runId} ${knocks}`, ask });
    // The edit may have come before the dial read the options.
    return shared === undefined || this.#isEditedFor(user)
      ? this.authority.confirm(runId, knocks, user)
      : shared;
  }

  /** Whether the options that a dial reads have changed, and are no longer this user's. A probe through them says nothing of its address. */
  #isEditedFor(user: ServerUser): boolean {
    if (this.authority.kind !== "address" || !this.users.has(user)) return false;
    const dialled = this.#dialledIdentity();
    return dialled !== this.#identity && dialled !== user.identity();
  }

  /** Resolves to whether the process still replies. After a restart, only the end of its connection may be unread. */
  async #leave(runId: string, reason: string): Promise<boolean> {
    if (runId !== this.#runId) return false;
    const { connection } = this;
    const { session } = connection;
    const replies = connection.call("TIME").then(
      () => true,
      () => false,
    );
    const isAlive = await within(
      this.#clock,
      LAST_REPLY_MS + 2 * (connection.health?.roundTripMs ?? 0),
      replies,
    );
    if (session === connection.session) connection.break(reason);
    return isAlive === true;
  }

  /** For a user that has left: runs the script once, in the next session. */
  runOnReturn(command: readonly Words[]): void {
    if (this.#owed.length < OWED_MAX) this.#owed.push(command);
  }

  accepts(identity: string): boolean {
    return identity === this.#identity && identity === this.#dialledIdentity();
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

  /** Callers of one turn share a query. It is sent after all of them have asked, so each can time it by its own clock. */
  read<T>({ name, ask }: Query<T>): Promise<T> {
    const send = () => (this.#readings.delete(name), ask(this.connection));
    return this.#readings.getOrInsertComputed(name, () => Promise.resolve().then(send)) as Promise<T>;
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
