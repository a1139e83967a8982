/** The restart guard on servers that run the admission rules, and reply at once. */
import { NodeTime } from "../../../src/clock/node-time.ts";
import { VirtualClock } from "../../../lab/sim/virtual-clock.ts";
import { Admission, type AdmissionListener } from "../../../src/fleet/guard/admission.ts";
import type { ServerInfo } from "../../../src/fleet/guard/node-status.ts";
import type { SafetyTerms } from "../../../src/node/configuration.ts";
import type { Marker } from "../../../src/node/lock-node.ts";
import { admit, type AdmitRequest, type ServerFacts } from "../../../src/node/format/admission.ts";
import { quorumOf } from "../../../src/node/majority.ts";
import { serverOf } from "./admission.ts";
import { infoOf, type Place, safetyOf, ScriptedNode } from "./guarded-nodes.ts";
import { markerOf } from "./markers.ts";

/** The servers' time at instant 0. */
export const EPOCH_US = 1_800_000_000_000_000;

export class Member extends ScriptedNode {
  facts: ServerFacts = serverOf(`run${this.index}:id`);
  marker: Marker | undefined;
  skewMs = 0;
  readonly requests: AdmitRequest[] = [];

  /** Gives it a marker from long ago that needs no update. */
  establish(more: Partial<Marker> = {}): void {
    const settled = { forgotTtlMs: 0, turnUs: 2 * EPOCH_US, ...more };
    this.marker = markerOf(`${this.facts.runId}:id`, EPOCH_US - 1_000_000_000, settled);
  }
}

/** A strict client with a `quarantineTtlMs` of 1 s and a `maxTtlMs` of 10 s. With several nodes, `clockWindowMs` is 100. */
export class AdmittingFleet {
  readonly clock = new VirtualClock(0);
  readonly nodes: readonly [Member, ...Member[]];
  readonly nodeTime: NodeTime;
  readonly terms: SafetyTerms;
  readonly quorum: number;
  readonly learnFloor = (floor: number) => void this.floors.push(floor);
  readonly admission: Admission;
  readonly events: string[] = [];
  readonly floors: number[] = [];
  readonly listener: AdmissionListener = {
    options: "",
    objection: () => undefined,
    clockRead: () => this.events.push("clock read"),
    admitted: () => this.events.push("admitted"),
    settled: () => this.events.push("settled"),
    duplicate: (_, first) => `same as ${first.name}`,
    clockDisagrees: () => this.events.push("clock disagrees"),
    refused: ({ kind }) => kind,
  };

  constructor(
    size: number,
    terms: Partial<SafetyTerms> = {},
    { quorum = quorumOf(size), ...place }: Place & { quorum?: number } = {},
  ) {
    this.terms = terms.configuration
      ? (terms as SafetyTerms)
      : safetyOf({ clockWindowMs: size === 1 ? 0 : 100, ...terms });
    this.quorum = quorum;
    this.nodeTime = new NodeTime(size);
    const member = (index: number) => this.#member({ ...place, index, nodeTime: this.nodeTime });
    this.nodes = [member(0), ...Array.from({ length: size - 1 }, (_, index) => member(index + 1))];
    this.admission = new Admission(this, this.listener);
  }

  node(index: number): Member {
    const node = this.nodes[index];
    if (node === undefined) throw new RangeError(`there is no node ${index}`);
    return node;
  }

  /** Delivers a reading of INFO, without waiting for the admission that may follow. */
  read(node: Member, more: Partial<ServerInfo> = {}): void {
    const at = this.clock.now();
    const reading = { nodeUs: this.#nowUs(node), askedAt: at, answeredAt: at, marker: node.marker };
    const server = infoOf({
      serverMode: this.terms.serverMode,
      ...node.facts,
      ...reading,
      ...more,
    });
    node.mandate.noteReading(server);
    this.admission.judge(node, server);
  }

  /** Reads these nodes, by default all, one after the other at this instant. */
  async readAt(at: number, ...indexes: number[]): Promise<void> {
    this.clock.skip(at - this.clock.now());
    for (const index of indexes.length > 0 ? indexes : this.nodes.keys()) {
      this.read(this.node(index));
      await this.clock.advance(0);
    }
  }

  #nowUs({ skewMs }: Member): number {
    return EPOCH_US + (this.clock.now() + skewMs) * 1_000;
  }

  #member(place: Place): Member {
    const node = new Member(this.terms, this.clock, place);
    node.onAdmit = (request) => {
      node.requests.push(request);
      const reply = admit(node.marker, node.facts, request, { ...this.terms, leadMs: 0 }, this.#nowUs(node));
      if (reply.kind === "admitted") node.marker = reply.marker;
      return Promise.resolve(reply);
    };
    return node;
  }
}
