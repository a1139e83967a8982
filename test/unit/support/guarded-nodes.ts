/** A `NodeGuard` without a connection: the test gives every reply. */
import { VirtualClock } from "../../../lab/sim/virtual-clock.ts";
import {
  type VoteCall,
  type GuardHost,
  NodeGuard,
  type NodeTerms,
} from "../../../src/fleet/guard/node-guard.ts";
import type { NodeStatus, ServerInfo } from "../../../src/fleet/guard/node-status.ts";
import type { Authority } from "../../../src/redis/mandate/authority.ts";
import type { SafetyTerms } from "../../../src/node/configuration.ts";
import { failed } from "../../../src/node/faults.ts";
import { OWN_KEYS } from "../../../src/node/key-names.ts";
import type { Marker, Vote } from "../../../src/node/lock-node.ts";
import { argumentsOf } from "../../../src/node/wire/commands.ts";
import { CALL_HEAD, CALL_REST } from "../../../src/node/wire/opcodes.ts";
import { encodeRequest } from "../../../src/node/wire/script-codec.ts";
import type { Reader } from "../../../src/redis/reader.ts";
import { ReplicaWaits } from "../../../src/redis/requests/replica-waits.ts";

const FIELDS = Object.keys({ ...CALL_HEAD, ...CALL_REST });

/** A strict client of one server, with round numbers. */
export function safetyOf(more: Partial<SafetyTerms> = {}): SafetyTerms {
  return {
    ttlMs: 1_000,
    maxTtlMs: 10_000,
    horizonMs: 1_000,
    redlockClients: false,
    nodeTimeoutMs: 50,
    driftFactor: 0,
    clockWindowMs: 0,
    leadMs: 1,
    fenceTtlMs: 1,
    lingerMs: 0,
    restartGuard: "strict",
    quarantineTtlMs: 1_000,
    staleAfterMs: 0,
    addressMoveMs: 0,
    isAddressMovable: false,
    waitReplicas: 0,
    infoInScripts: true,
    allowEviction: false,
    reentrant: false,
    serverMode: "standalone",
    access: "writer",
    databases: undefined,
    ...more,
  };
}

export function admittedAs(
  server: ServerInfo,
  marker: Marker,
  more: Partial<NodeStatus & { kind: "admitted" }> = {},
): NodeStatus {
  const period = { quarantineMs: 0, votesFrom: -Infinity, extendsFrom: Infinity, votesUntil: Infinity };
  return { kind: "admitted", server, marker, cause: "new", ...period, ...more };
}

export function infoOf(more: Partial<ServerInfo> = {}): ServerInfo {
  const reading = { nodeUs: 0, askedAt: 0, answeredAt: 0, marker: undefined, otherVersion: undefined };
  const memory = { evictedKeys: 0, maxMemory: 0, maxMemoryPolicy: "noeviction" };
  const server = {
    runId: "run",
    replicationId: "id",
    lacks: [],
    role: "master",
    serverMode: "standalone",
    version: "7",
  };
  return { ...reading, ...memory, ...server, ...more };
}

export interface Place extends Partial<Omit<NodeTerms, "safety">> {
  /** Default: an address that confirms every server. */
  readonly authority?: Authority;
}

const ADDRESS: Authority = { kind: "address", confirm: () => Promise.resolve({ epoch: 0 }) };

/** A connection that answers each command with `replies[command]`. */
function transportOf({ index = 0, authority }: Place, clock: VirtualClock) {
  const replies: Record<string, unknown> = {};
  const connection = {
    name: `n${index}`,
    keyPrefix: "",
    session: 1,
    isReady: true,
    replies,
    authority: { reachedAgoMs: () => 0, ...(authority ?? ADDRESS) },
    call: (name: string) => Promise.resolve(replies[name]),
  };
  const read: Reader["read"] = ({ ask }) => ask(connection);
  return Object.assign(connection, { read, server: { replicas: new ReplicaWaits(connection, clock) } });
}

export class ScriptedNode extends NodeGuard {
  declare readonly transport: ReturnType<typeof transportOf>;
  /** What the guard has asked of its host. */
  readonly calls: string[] = [];
  changes = 0;
  onAdmit: GuardHost["admit"] = () => Promise.resolve(failed("unused"));
  onMandate: GuardHost["writeMandate"] = () => Promise.resolve(failed("unused"));
  /** Runs when the node would read INFO again. */
  onReread: () => unknown = () => {};
  #call: VoteCall | undefined;

  constructor(safety: SafetyTerms = safetyOf(), clock = new VirtualClock(0), place: Place = {}) {
    const transport = transportOf(place, clock);
    const nodeTime = { estimateUs: () => 0, nodeUs: () => undefined, observe: () => {} };
    super(transport, { index: 0, fleetSize: 1, ownKeys: OWN_KEYS, nodeTime, ...place, safety }, clock, {
      reread: async () => {
        this.calls.push("reread");
        await this.onReread();
      },
      redial: () => this.calls.push("redial"),
      renewMandate: () => this.askAuthority(),
      changed: () => {
        this.changes++;
      },
      replicasFellShort: () => this.calls.push("replicas fell short"),
      faultOf: () => failed("ended"),
      admit: (request) => this.onAdmit(request),
      writeMandate: (request) => this.onMandate(request),
    });
  }

  /** Puts the node into the state that this reply to INFO leads to. */
  read(server: ServerInfo, period: Parameters<typeof admittedAs>[2] = {}): this {
    this.noteReading(server);
    const { marker } = server;
    this.become(marker ? admittedAs(server, marker, period) : { kind: "unadmitted", server, detail: "" });
    return this;
  }

  /** The last call of the script, and the function that takes its reply. */
  get sent() {
    if (this.#call === undefined) throw new Error("nothing was sent");
    const [count, ...rest] = argumentsOf(this.#call.wire);
    const keys = rest.splice(0, Number(count));
    const fields = Object.fromEntries(FIELDS.map((name, index) => [name, rest[index]]));
    return { keys, fields, reply: this.#call.decode };
  }

  /** Sends these requests in one call, by default an acquire. */
  send(...ops: ("acquire" | "extend" | "release")[]) {
    const bid = { keys: ["k"], holder: "o#1", proposal: 1, tauUs: 0, ttlMs: 1_000, wakes: true };
    const requests = (ops.length > 0 ? ops : ["acquire" as const]).map((op) =>
      encodeRequest({ ...bid, op }, 1_000),
    );
    const votes = new Promise<readonly Vote[]>((resolve) => (this.#call = this.vote(requests, resolve)));
    return { ...this.sent, votes, mayVote: this.mayVote() };
  }

  /** True if it has sent the extension (E4). */
  sendInQuarantine(...terms: Parameters<NodeGuard["extendInQuarantine"]>): boolean {
    const call = this.extendInQuarantine(...terms);
    this.#call = call ?? this.#call;
    return call !== undefined;
  }

  /** Sends them, and lets the server grant all. */
  granting(...ops: Parameters<ScriptedNode["send"]>): Promise<readonly Vote[]> {
    const { reply, votes } = this.send(...ops);
    reply(1);
    return votes;
  }
}
