/** The client library of a simulated process. Reconnecting is left to the production code. */
import { type Knock, knocking, type SimulatedNode, type SimulatedSession } from "../../src/for-lab.ts";
import type { SessionTerms } from "../../src/index.ts";
import type { Subscriber } from "./channels.ts";
import type { Network, Stream } from "./network.ts";
import type { Prng } from "./prng.ts";
import type { SimProcess } from "./process.ts";
import type { Reply, ServerSide, SimServer } from "./server.ts";
import type { Timer } from "./virtual-clock.ts";

export interface Place {
  readonly process: SimProcess;
  readonly server: SimServer;
  readonly network: Network;
  readonly prng: Prng;
  /** Read for every connection; default none. */
  readonly password?: () => string;
}

export class SimAdapter implements SimulatedNode {
  readonly name: string;
  /** Suppresses CLIENT SETNAME, which would only delay later messages. */
  readonly connectionName = "simulated";
  readonly sharesChannels = true;
  route: "fixed" | undefined = "fixed";
  #place: Place;
  readonly #sessions = new Set<SimSession>();

  constructor(place: Place) {
    this.name = place.server.name;
    this.#place = place;
  }

  open(terms: SessionTerms): Promise<SimulatedSession> {
    return this.#connect(this.#place.password?.() ?? "", terms);
  }

  readonly knock: Knock = knocking((terms) => this.#connect(undefined, terms));

  #connect(password: string | undefined, terms: SessionTerms): Promise<SimulatedSession> {
    const session = new SimSession(this.#place, password, terms, () => this.#sessions.delete(session));
    this.#sessions.add(session);
    return session.opened;
  }

  /** Points the address at another server, from the next session on. */
  leadTo(server: SimServer): void {
    this.#place = { ...this.#place, server };
    this.route = undefined;
  }

  break(kind: "requests" | "notices"): void {
    for (const session of this.#sessions)
      if (session.isSubscriber === (kind === "notices")) session.fail("read ECONNRESET");
  }

  /** For a killed process: sessions end without an event, and messages in flight may still arrive. */
  abandon(): void {
    for (const session of this.#sessions) session.abandon();
  }
}

interface Pending {
  readonly answered: (answer: unknown) => void;
  readonly failed: (error: unknown) => void;
}

class SimSession implements SimulatedSession, ServerSide {
  readonly opened: Promise<SimulatedSession>;
  isSubscriber = false;
  usedAt = 0;
  readonly #place: Place;
  readonly #terms: SessionTerms;
  readonly #onEnd: () => void;
  readonly #toServer: Stream;
  readonly #toClient: Stream;
  readonly #pending = new Set<Pending>();
  /** As the server sees them. */
  readonly #subscriptions = new Map<string, Subscriber>();
  readonly #dialling: Timer;
  #settleOpened: Pending | undefined;
  /** The server's `starts` when it accepted the session. */
  #start: number | undefined;
  #isOpen = true;
  /** Drawn at random: a client cannot know whether its last messages arrived. */
  #deliversAfterClose = false;
  /** As the server sees it, so it stays true for a half-open connection. */
  #isConnected = true;
  /** No message passes any more, in either direction. */
  #isSilenced = false;

  constructor(place: Place, password: string | undefined, terms: SessionTerms, onEnd: () => void) {
    const { process, server, network } = place;
    this.#place = place;
    this.#terms = terms;
    this.#onEnd = onEnd;
    this.#toServer = network.stream(process.name, server.name);
    this.#toClient = network.stream(server.name, process.name);
    this.opened = new Promise((answered, failed) => {
      this.#settleOpened = { answered: () => answered(this), failed };
    });
    this.#dialling = process.afterRunning(terms.connectTimeoutMs, () => this.fail("connect ETIMEDOUT"));
    terms.signal.addEventListener("abort", () => this.#end("given up", true), { once: true });
    this.#toServer.send(process.localNow, () => this.#arriveAtServer(password));
  }

  send([command = "", ...args]: readonly string[]): Promise<unknown> {
    return this.#ask((server) => server.execute(command, args, this.#place.process.name));
  }

  async subscribe(channel: string, heard: (message: string) => void): Promise<void> {
    this.isSubscriber = true;
    const subscriber: Subscriber = {
      isConnected: () => this.#isConnected && this.#subscriptions.get(channel) === subscriber,
      hear: (message) => this.#toProcess(() => heard(message)),
    };
    await this.#ask((server) => {
      this.#subscriptions.set(channel, subscriber);
      server.subscribe(channel, subscriber);
      return { value: "subscribed" };
    });
  }

  unsubscribe(channel: string): Promise<unknown> {
    return this.#ask(() => ({ value: this.#subscriptions.delete(channel) }));
  }

  /** Ends the session and reports it to the process. */
  fail(reason: string): void {
    if (!this.#isOpen) return;
    this.#end(reason, this.#place.prng.chance(0.5));
    this.#terms.ended(reason);
  }

  abandon(): void {
    this.#close(this.#place.prng.chance(0.5));
  }

  reset(): void {
    this.#toProcess(() => this.fail("read ECONNRESET"));
    this.#isConnected = false;
    this.#start = undefined;
  }

  silence(): void {
    this.#isSilenced = true;
  }

  /** The kernel accepts connections even while the server is paused. */
  #arriveAtServer(password: string | undefined): void {
    const { server } = this.#place;
    if (server.state === "dead") return this.#toProcess(() => this.fail("connect ECONNREFUSED"));
    this.#start = server.starts;
    this.#toProcess(() => this.#dialling.cancel());
    if (this.#isOpen) server.connections.add(this);
    server.perform(() => {
      const refusal = server.logIn(password);
      this.#toProcess(() =>
        refusal === undefined ? this.#settleOpened?.answered(undefined) : this.fail(refusal),
      );
    });
  }

  #ask(execute: (server: SimServer) => Reply): Promise<unknown> {
    return new Promise((answered, failed) => {
      const pending = { answered, failed };
      if (!this.#isOpen) return failed(new Error("the session has ended"));
      this.#pending.add(pending);
      this.#toServer.send(this.#place.process.localNow, () => this.#deliver(execute, pending));
    });
  }

  #deliver(execute: (server: SimServer) => Reply, pending: Pending): void {
    const { server } = this.#place;
    if (this.#isSilenced || (!this.#isOpen && !this.#deliversAfterClose)) return;
    const isStale = () => server.state === "dead" || this.#start !== server.starts;
    if (isStale()) return this.#toProcess(() => this.fail("read ECONNRESET"));
    server.perform(() => {
      if (isStale()) return;
      const reply = execute(server);
      this.#toProcess(() => this.#settle(pending, reply));
    });
  }

  #toProcess(run: () => void): void {
    const { network, process } = this.#place;
    if (this.#isSilenced) return;
    this.usedAt = network.clock.now();
    this.#toClient.send(network.clock.now(), () => process.deliver(() => this.#isOpen && run()));
  }

  #settle(pending: Pending, reply: Reply): void {
    if (!this.#pending.delete(pending)) return;
    if ("error" in reply) pending.failed(new Error(reply.error));
    else pending.answered(reply.value);
  }

  #end(reason: string, notifiesServer: boolean): void {
    if (!this.#isOpen) return;
    this.#close(notifiesServer);
    this.#dialling.cancel();
    this.#onEnd();
    for (const { failed } of [this.#settleOpened, ...this.#pending].filter((each) => each !== undefined))
      failed(new Error(reason));
    this.#pending.clear();
  }

  /** Without `notifiesServer`, the connection stays half-open forever. */
  #close(notifiesServer: boolean): void {
    const { prng, process, server } = this.#place;
    this.#isOpen = false;
    server.connections.delete(this);
    this.#deliversAfterClose = prng.chance(0.5);
    if (notifiesServer) this.#toServer.send(process.localNow, () => (this.#isConnected = false));
  }
}
