/**
 * One call of `init`, which declares that no lock is outstanding and so ends the quarantines (G4). A declaration can fail by arriving
 * late, or because a busy process cannot compare the clocks, so it is repeated. Locks may be granted meanwhile, and a later incarnation
 * may have forgotten them. A repeat therefore declares only the incarnation that `init` first saw.
 * Trusted: the kernel relies on this file to repeat a declaration of `init` only for the incarnation that it first saw (G4, spec/audit.md).
 */
import type { Clock } from "../../clock/clock.ts";
import { sleep, within } from "../../clock/latch.ts";
import type { SafetyTerms } from "../../node/configuration.ts";
import { mayHaveRun } from "../faults.ts";
import type { Init } from "./admission.ts";
import { incarnationOf, type ServerInfo } from "./node-status.ts";
import type { RedisNode } from "../redis-node.ts";

/** The maximum age of a clock reading for `init`, and its wait for a new one: half the age that an admission accepts (G3). */
export const JUST_NOW_MS = 500;
/** After this time no round begins, except for the first `ROUNDS`: the process itself may have been paused. */
const REPEATS_MS = 5_000;
/** If this many rounds fail although they were prompt, lateness is not the reason. */
const ROUNDS = 3;
/** Lets a connection that has ended be replaced. */
const PAUSE_MS = 100;

type InitRequest = Omit<Init, "resetsFloor">;

export interface DeclaringFleet {
  readonly nodes: readonly RedisNode[];
  readonly terms: Pick<SafetyTerms, "clockWindowMs" | "nodeTimeoutMs">;
  readonly clock: Clock;
  readonly closing: AbortSignal;
  /** Settles when no node is being connected or admitted, within bounded time. */
  decided(): Promise<void>;
  /** Asks the node once, unless `wanted` gives nothing by the time that it can be asked. */
  declare(node: RedisNode, wanted: () => InitRequest | undefined): Promise<void>;
}

export async function declareAll(fleet: DeclaringFleet): Promise<void> {
  const { nodes, terms, clock, closing } = fleet;
  const deadline = clock.now() + REPEATS_MS;
  const promptMs = (terms.clockWindowMs || terms.nodeTimeoutMs) / 2;
  const targets = nodes.flatMap((node) => Target.of(node) ?? []);
  const isOver = () => closing.aborted || !targets.some((target) => target.isOpen());
  const declare = (due: readonly Target[]) =>
    Promise.all(due.map((target) => fleet.declare(target.node, () => target.nextDeclaration())));
  await declare(targets);
  for (let [rounds, promptRounds] = [0, 0]; !isOver() && promptRounds < ROUNDS; rounds++) {
    if (rounds >= ROUNDS && clock.now() > deadline) return;
    await sleep(clock, PAUSE_MS, [closing]);
    const began = clock.now();
    await fleet.decided();
    // Only a new reading shows a flush.
    const read = await readAgain(nodes, clock, closing);
    await declare(targets.filter((target) => read.has(target.node) && target.isOpen()));
    if (clock.now() - began < promptMs && !targets.some((target) => target.isSilent())) promptRounds++;
  }
}

/** Resolves to the nodes that have replied in time. */
export async function readAgain<Node extends Pick<RedisNode, "reread">>(
  nodes: readonly Node[],
  clock: Clock,
  closing?: AbortSignal,
): Promise<ReadonlySet<Node>> {
  const read = new Set<Node>();
  const readings = nodes.map((node) => node.reread().then(() => read.add(node)));
  await within(clock, JUST_NOW_MS, Promise.all(readings), [closing]);
  return read;
}

/** The incarnation that `init` first saw on a node. */
class Target {
  readonly node: RedisNode;
  readonly #first: ServerInfo;
  /** Its name, once it has been admitted. Until then the server's ids stand for it. */
  #name: string | undefined;
  #hasEnded = false;
  #isRepeat = false;

  private constructor(node: RedisNode, first: ServerInfo) {
    this.node = node;
    this.#first = first;
    this.#isPresent();
  }

  static of(node: RedisNode): Target | undefined {
    const { status } = node.guard;
    const isFit = status.kind === "admitted" || status.kind === "unadmitted";
    return isFit ? new Target(node, status.server) : undefined;
  }

  /** The first declaration is for any incarnation, since the caller may have flushed the node after the last reading. */
  nextDeclaration(): InitRequest | undefined {
    const isRepeat = this.#isRepeat;
    this.#isRepeat = true;
    if (!this.#isPresent()) return undefined;
    if (this.#name !== undefined) return { onlyFor: isRepeat ? this.#name : undefined };
    // A flush keeps the server's ids. So once this one may have run, nothing tells its incarnation from a later one.
    return {
      replied: (reply) => {
        this.#hasEnded ||= reply.kind === "faulted" ? mayHaveRun(reply) : reply.kind === "admitted";
      },
    };
  }

  /** Whether the node's last reading is of this incarnation. */
  #isPresent(): boolean {
    const { status } = this.node.guard;
    if (status.server === undefined) return false;
    this.#hasEnded ||= status.kind === "excluded" || !this.#isIn(status.server);
    if (status.kind === "admitted") this.#name ??= status.marker.incarnation;
    return !this.#hasEnded;
  }

  /** Whether it is undeclared, and another round could change that. */
  isOpen(): boolean {
    const { marker } = this.node.guard.status.server ?? {};
    // A declaration moves the start (A1), which tells it from an earlier one.
    this.#hasEnded ||= marker?.declared === "init" && marker.sinceUs !== this.#first.marker?.sinceUs;
    this.#isPresent();
    return !this.#hasEnded && this.node.standing().needsOperator !== true;
  }

  /** Whether its connection has ended, although the server may be running. */
  isSilent(): boolean {
    const { withholds, cause } = this.node.standing();
    return this.isOpen() && withholds === "unreachable" && cause !== "nothing-listens";
  }

  #isIn(server: ServerInfo): boolean {
    if (this.#name === undefined) return incarnationOf(server) === incarnationOf(this.#first);
    // The replication id may change without a data loss, but then an admission has to show that (G1).
    const { marker, runId, replicationId } = server;
    const isKnownId =
      replicationId === this.#first.replicationId || this.node.guard.status.kind === "admitted";
    return runId === this.#first.runId && marker?.incarnation === this.#name && isKnownId;
  }
}
