/** A site with a referee, and the steps that the stories about data losses and failovers are made of. */
import { expect, test } from "vitest";

import { type AcquireOptions, HoldfastError, type Lease } from "../../../src/index.ts";
import type { Client, Disk, SimServer } from "../../../lab/sim/index.ts";
import type { HostOptions } from "../../../lab/sim/simulation.ts";
import { Referee } from "../safety/referee.ts";
import { KEY, Site } from "../support/site.ts";

export type Options = HostOptions & { readonly clockRate?: number };

/** Longer than any quarantine of these stories. */
const WAIT_MS_MAX = 200_000;

/** A locker that relies on its whole ttl, and quarantines a server for as long. */
export const ttl = (ms: number) => ({ ttlMs: ms, quarantineTtlMs: ms });

export const range = (count: number, step = 1) => Array.from({ length: count }, (_, index) => index * step);

export class Scene extends Site {
  readonly #referee = new Referee();

  override async ask(client: Client, options?: AcquireOptions): Promise<Lease> {
    const granted = this.#referee.expect({ keys: [KEY] });
    return granted(await super.ask(client, options));
  }

  override take(client: Client, options?: AcquireOptions): Promise<Lease> {
    return this.run(this.ask(client, options));
  }

  /** Waits for the key in the background, and then extends it. Undefined if the call fails. */
  seek(client: Client, options?: AcquireOptions): Promise<Lease | undefined> {
    return this.ask(client, { autoExtend: true, ...options }).catch(tolerate);
  }

  /** Takes the key, and extends it. */
  hold(client: Client, options?: AcquireOptions): Promise<Lease> {
    return this.take(client, { autoExtend: true, ...options });
  }

  /** Extends the lease every 100 ms, so that it lasts as long as the library lets it. */
  cling(client: Client, lease: Lease): void {
    if (!lease.isHeld()) return;
    lease.extend().catch(tolerate);
    client.process.after(100, () => this.cling(client, lease));
  }

  /** Whether the client gets a key that no other client wants. A wait of 0 would outlast a quarantine. */
  locks({ locker }: Client, waitMs = 100, key = `{${KEY}}:free`): Promise<boolean> {
    return this.run(locker.using(key, { waitMs }, () => true).catch((error) => tolerate(error) ?? false));
  }

  /** Lets time pass until a call of `seek` has its lease. A story that ends so is not safe merely because nothing works. */
  async served(seeking: Promise<Lease | undefined>): Promise<Lease> {
    const lease = await this.run(seeking);
    if (lease === undefined) throw new Error("the key was never granted");
    return lease;
  }

  async run<T>(work: Promise<T>): Promise<T> {
    return this.simulation.run(work, WAIT_MS_MAX).finally(() => this.#judge());
  }

  async pass(ms: number): Promise<void> {
    await this.simulation.pass(ms);
    this.#judge();
  }

  /** Declares the servers new, and waits until fences follow the clock. */
  async declare(options?: Options): Promise<void> {
    (await this.open("operator", options)).crash();
    await this.pass(1_100);
  }

  /** Starts a client that has had a lock. */
  async join(name: string, options?: Options): Promise<Client> {
    const client = this.start(name, options);
    if (!(await this.locks(client, WAIT_MS_MAX / 2))) throw new Error(`${name} got no free key`);
    return client;
  }

  isolate(name: string): void {
    this.cut(name, ...this.servers);
  }

  restart(server: SimServer, disk: Disk = "nothing"): void {
    server.resetConnections();
    server.kill();
    server.start(disk);
  }

  /**
   * Lets 20 ms pass. The event follows the client's `step`-th command on these servers, or comes at the end if it sends fewer: then the
   * result is false.
   */
  async atStep(
    step: number,
    name: string,
    servers: readonly SimServer[],
    happen: () => void,
  ): Promise<boolean> {
    let left = step;
    for (const server of servers)
      server.onCommand = ({ client }) => {
        if (client === name && --left === 0) happen();
      };
    await this.pass(20);
    for (const server of servers) server.onCommand = undefined;
    if (left > 0) happen();
    return left <= 0;
  }

  #judge(): void {
    this.#referee.check();
    if (this.#referee.violation !== undefined) throw new Error(this.#referee.violation);
  }
}

export function tolerate(error: unknown): undefined {
  if (!(error instanceof HoldfastError)) throw error;
}

/** Makes the server's INFO lack these fields, as a managed service's does. */
export function hide(server: SimServer, fields: readonly string[]): void {
  const execute = server.execute.bind(server);
  server.execute = (command, ...rest) => {
    const reply = execute(command, ...rest);
    if (command !== "INFO" || "error" in reply) return reply;
    const lines = String(reply.value).split("\r\n");
    return { value: lines.filter((line) => !fields.includes(line.split(":")[0] ?? "")).join("\r\n") };
  };
}

/** One test that plays a story once for each case. */
export function story<Case>(
  title: string,
  cases: readonly Case[],
  play: (each: Case) => Promise<void>,
): void {
  test(title, async () => {
    for (const each of cases) await play(each).catch(failsWith(each));
  });
}

/** One test that plays a story for each step of a client, however many its protocol has. `play` returns the result of `atStep`. */
export function storyBySteps(
  title: string,
  play: (step: number) => Promise<boolean>,
  tags: "slow"[] = [],
): void {
  test(title, { tags }, async () => {
    let step = 1;
    while (await play(step).catch(failsWith(step))) step++;
    expect(step, "the client's steps").toBeGreaterThan(1);
  });
}

const failsWith = (each: unknown) => (error: unknown) => {
  if (error instanceof Error) error.message += ` (case ${JSON.stringify(each)})`;
  throw error;
};

/** Every pair of one from each list. */
export function pairs<A, B>(first: readonly A[], second: readonly B[]): [A, B][] {
  return first.flatMap((one) => second.map((other): [A, B] => [one, other]));
}
