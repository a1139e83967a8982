/**
 * Keeps a locker's list of nodes in use on its servers, and refuses the locker beside a rival that was there first (G17). A request is sent
 * together with the entry, and its grant waits for the result, so the rule costs a lock no round trip.
 */
import type { Clock, Instant } from "../../clock/clock.ts";
import { Latch } from "../../clock/latch.ts";
import { afterRunning } from "../../clock/running-time.ts";
import type { ValidityRules } from "../../clock/validity.ts";
import type { Faulted, Request, Vote } from "../../node/lock-node.ts";
import type { Connection, NodeInput } from "../../redis/connection.ts";
import { keyPrefixOf } from "../../redis/ioredis/ioredis-dialler.ts";
import type { NodeGuard } from "../guard/node-guard.ts";
import type { ClientGuard } from "./client-notes.ts";
import { type NodeList, sightingOf } from "./list-record.ts";
import { Registration } from "./registration.ts";
import * as lists from "./rival-lists.ts";

export interface ListTerms extends Omit<NodeList, "nodes"> {
  readonly guard: ClientGuard & ValidityRules & { readonly nodeTimeoutMs: number };
  readonly warn: (code: string, message: string) => void;
}

/** The settings of a locker that say which keys it may lock on a list. */
type KeySettings = ListTerms["guard"] & {
  readonly keyPrefix: string;
  readonly shards: readonly { readonly name: string; readonly nodes: readonly NodeInput[] }[];
};

/** `nodes` is the list of one of the shards. */
export function listTermsOf(
  nodes: readonly NodeInput[],
  settings: KeySettings,
  warn: ListTerms["warn"] = () => {},
): ListTerms {
  const [clientPrefix = ""] = nodes.map(keyPrefixOf);
  const shard = settings.shards.find((each) => each.nodes === nodes)?.name ?? "";
  return { prefix: clientPrefix + settings.keyPrefix, shard, guard: settings, warn };
}

/** The longest wait for a slow server. A shorter one misses more rivals there; a longer one delays first locks beside a server that hangs. */
const GRACE_MS_MAX = 500;

type Reply = (vote: Vote) => void;

interface Refusal {
  readonly detail: string;
  /** The node that has shown the rival, and its incarnation then. */
  readonly node: NodeGuard;
  readonly incarnation: string | undefined;
  /** When the rival lapses, unless it is renewed. */
  readonly until: Instant;
}

export class ListWatch {
  readonly #servers: readonly Registration[];
  readonly #terms: ListTerms;
  readonly #clock: Clock;
  readonly #changed: () => void;
  /** A locker that only declares or reads uses no list. */
  #isJoined = false;
  /** Since when the list has been in use on all servers that reply, and until when this client knows that to last. */
  #seniority = { sinceUs: Infinity, until: -Infinity };
  #refusal: Refusal | undefined;
  /** By node: until when its grants count without a check. */
  #checkedUntil: readonly Instant[] = [];
  #check: Latch | undefined;

  constructor(
    nodes: readonly NodeGuard[],
    connections: readonly Connection[],
    terms: ListTerms,
    clock: Clock,
    changed: () => void,
  ) {
    this.#servers = connections.map(
      (each, index) => new Registration(nodes[index] as NodeGuard, each, clock, changed),
    );
    this.#terms = terms;
    this.#clock = clock;
    this.#changed = changed;
  }

  /** Why no node may vote, while a rival prevails. */
  get refusal(): string | undefined {
    return this.#refusal?.detail;
  }

  /** The list, with the last reading of each server. */
  get own(): lists.OwnList {
    const { prefix, shard } = this.#terms;
    const nodes = this.#servers.map(({ node }) => ({
      name: node.name,
      runId: node.status.server?.runId,
      sighting: sightingOf(node),
      isUnadmitted: node.status.kind === "unadmitted",
    }));
    return { prefix, shard, nodes };
  }

  /** Call when the locker is meant to lock. */
  join(): void {
    if (this.#isJoined) return;
    this.#isJoined = true;
    this.#changed();
  }

  /**
   * Call before an acquire or extension is sent to a node. Its vote goes to the result, which lets no unchecked new lock through. A valid
   * lease has kept its list in use, so it only prompts a renewal.
   */
  checked(index: number, request: Request, reply: Reply): Reply {
    const now = this.#clock.coarseNow();
    if (now < (this.#checkedUntil[index] ?? -Infinity)) return reply;
    if (this.#refusal === undefined) this.#beginCheck();
    else if (now > this.#refusal.until) void this.#refusal.node.host.reread();
    if (request.op === "extend" || (request.op === "acquire" && request.isTopUp === true)) return reply;
    return (vote) =>
      vote.kind === "granted" ? void this.#faultOf(index).then((fault) => reply(fault ?? vote)) : reply(vote);
  }

  /** Call after each reading of a node and each change of its state. A quiet locker renews nothing (G13). */
  consider(isQuiet: boolean): void {
    if (!this.#isJoined) return;
    const [own, now] = [this.own, this.#clock.coarseNow()];
    const sinceUs = now < this.#seniority.until ? this.#seniority.sinceUs : Infinity;
    for (const server of this.#servers) server.judge(own, sinceUs);
    this.#refusal = this.#findRefusal(now);
    this.#warn();
    const isRefused = this.#refusal !== undefined;
    if (!isQuiet)
      for (const server of this.#servers) server.renew(own, this.#terms.guard.maxTtlMs, isRefused);
    const awaited = this.#servers.filter(({ isAwaited }) => isAwaited);
    const until = Math.min(...awaited.map((server) => server.until));
    if (isRefused) this.#seniority = { sinceUs: Infinity, until: -Infinity };
    else if (now < until && awaited.length > 0)
      this.#seniority = { sinceUs: Math.min(...awaited.map((server) => server.sinceUs)), until };
    this.#checkedUntil = this.#servers.map((server) => Math.min(this.#seniority.until, server.until));
    if (isRefused || now < this.#seniority.until) this.#endCheck();
  }

  close(): void {
    this.#endCheck();
  }

  /** A server that is down or has lost its data shows no rival, so a refusal then stands until the rival would have lapsed. */
  #findRefusal(now: Instant): Refusal | undefined {
    for (const { prevailing: rival, node } of this.#servers) {
      if (rival === undefined) continue;
      const { answeredAt = now, marker } = node.status.server ?? {};
      const detail = `${lists.describedRival(rival)}. ${lists.LISTS_ADVICE}`;
      return { detail, node, incarnation: marker?.incarnation, until: answeredAt + rival.leftMs };
    }
    const last = this.#refusal;
    return last && now < last.until && isHidden(last) ? last : undefined;
  }

  /** A rival that came later and goes on has not seen our entry yet. */
  #warn(): void {
    const later = this.#servers.flatMap(({ rivals }) => rivals).find(lists.isInUse);
    if (this.#refusal !== undefined)
      this.#terms.warn("HOLDFAST_NODES", `this client gets no lock while ${this.#refusal.detail}`);
    else if (later !== undefined)
      this.#terms.warn(
        "HOLDFAST_NODES",
        `${lists.describedRival(later)}. They came later, and unless they are refused, two processes can hold one lock. ${lists.LISTS_ADVICE}`,
      );
  }

  #beginCheck(): void {
    if (this.#check !== undefined) return;
    const graceMs = Math.min(GRACE_MS_MAX, this.#terms.guard.nodeTimeoutMs / 2);
    const check = (this.#check = new Latch(this.#clock, graceMs, [], afterRunning));
    void check.settled.then(() => {
      if (this.#check !== check) return;
      this.#check = undefined;
      for (const server of this.#servers) server.stopWaiting();
      this.#changed();
    });
    this.#isJoined = true;
    this.#changed();
  }

  #endCheck(): void {
    this.#check?.settle();
    this.#check = undefined;
  }

  async #faultOf(index: number): Promise<Faulted | undefined> {
    const server = this.#servers[index];
    await this.#check?.settled;
    while (server?.pending !== undefined && server.until <= this.#clock.coarseNow()) await server.pending;
    const isChecked = this.#refusal === undefined && this.#clock.coarseNow() < (server?.until ?? -Infinity);
    const detail = `granted, but ${this.refusal ?? "the server's other lists of nodes could not be checked"}`;
    return isChecked ? undefined : { kind: "faulted", reason: "not-admitted", detail, sent: true };
  }
}

function isHidden({ node, incarnation }: Refusal): boolean {
  return node.status.server?.marker?.incarnation !== incarnation;
}
