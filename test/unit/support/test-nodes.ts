/** In-memory nodes on a virtual clock, which a test can silence, slow down or wipe. */
import type { Instant } from "../../../src/clock/clock.ts";
import { NodeTime } from "../../../src/clock/node-time.ts";
import type { VirtualClock } from "../../../lab/sim/virtual-clock.ts";
import { VotingProtocol } from "../../../src/quorum/lock-protocol.ts";
import { Proposals } from "../../../src/quorum/proposals.ts";
import { createShares } from "../../../src/redis/requests/limit.ts";
import type {
  Faulted,
  LockNode,
  ReleaseRequest,
  Request,
  NodeSnapshot,
  Vote,
} from "../../../src/node/lock-node.ts";
import { IDS, LuaNode } from "./lua-node.ts";
import type { ScriptTerms } from "../../../src/node/format/terms.ts";
import { Quorum } from "../../../src/quorum/polling.ts";
import { admissionOf, serverOf } from "./admission.ts";
import { snapshotOf } from "./snapshots.ts";

const EPOCH_US = 1_800_000_000_000_000;
const TERMS: ScriptTerms = {
  // The incarnation of a node that is admitted at time 0.
  incarnation: `${IDS}:0`,
  clockWindowMs: 0,
  leadMs: 1_000,
  fenceTtlMs: 86_400_000,
  lingerMs: 86_400_000,
  quarantineMs: 0,
};

export class TestNode implements LockNode {
  readonly name: string;
  readonly identity: string;
  readonly isHealthy = true;
  readonly #clock: VirtualClock;
  state: LuaNode;
  /** The one-way network delay. */
  delayMs = 1;
  /** The node executes requests, but its replies are lost. */
  isMute = false;
  readonly isListening = false;
  asked: Request["op"][] = [];

  constructor(name: string, clock: VirtualClock) {
    this.name = this.identity = name;
    this.#clock = clock;
    this.state = this.#admitted();
  }

  get nowUs(): number {
    return EPOCH_US + Math.floor(this.#clock.now() * 1_000);
  }

  holder(key: string): string | undefined {
    return snapshotOf(this.state.data, key, this.nowUs).holder;
  }

  /** Loses all data, and is admitted again without a quarantine. */
  forget(): void {
    this.state = this.#admitted();
  }

  ask(request: Request, reply: (vote: Vote) => void): void {
    this.asked.push(request.op);
    this.#later(() => {
      const vote = this.state.apply(request, TERMS, this.nowUs);
      if (!this.isMute) this.#later(() => reply(vote));
    });
  }

  ensureReleased(request: ReleaseRequest, _until: Instant, reply: (vote: Vote) => void): void {
    this.ask(request, reply);
  }

  inspect(keys: readonly string[], reply: (snapshot: NodeSnapshot | Faulted) => void): void {
    this.#later(() => reply(this.state.inspect(keys, this.nowUs)));
  }

  listen(): void {}

  stopListening(): void {}

  #later(run: () => void): void {
    this.#clock.at(this.#clock.now() + this.delayMs, run);
  }

  #admitted(): LuaNode {
    const state = new LuaNode(serverOf(IDS));
    state.admit(admissionOf(IDS), TERMS, 0);
    return state;
  }
}

export function testNodes(size: number, clock: VirtualClock): TestNode[] {
  return Array.from({ length: size }, (_, index) => new TestNode(`n${index}`, clock));
}

/** A client of these nodes. */
export function testProtocol(
  nodes: readonly TestNode[],
  clock: VirtualClock,
  name = "client",
): VotingProtocol {
  const nodeTime = new NodeTime(nodes.length);
  nodes.forEach((node, index) => nodeTime.observe(index, node.nowUs, clock.now(), clock.now()));
  let names = 0;
  return new VotingProtocol({
    voters: new Quorum(nodes, clock, { roundTripMs: () => 0 }),
    rules: { driftFactor: 0.01, clockWindowMs: 0, nodeTimeoutMs: 250, maxTtlMs: 100_000 },
    clock,
    entropy: { random: () => 0.5, unique: () => `${name}-${names++}` },
    nodeTime,
    proposals: new Proposals(1_000),
    ...createShares(clock),
  });
}
