/** The real scripts on a simulated server's keys, with a short call for each. The test gives the time of every call. */
import { Commands, type WriteRefusal } from "../../../lab/sim/redis/commands.ts";
import { infoOf } from "./info.ts";
import { Keyspace } from "../../../lab/sim/redis/keyspace.ts";
import { isFailure, type Value } from "../../../lab/sim/redis/lua.ts";
import { SortedSet } from "../../../lab/sim/redis/sorted-set.ts";
import { failed } from "../../../src/node/faults.ts";
import type { AdmitReply, AdmitRequest, ServerFacts } from "../../../src/node/format/admission.ts";
import { isReservation } from "../../../src/node/format/claims.ts";
import { OTHER_TYPE } from "../../../src/node/format/lock-record.ts";
import type { ScriptTerms } from "../../../src/node/format/terms.ts";
import { MARKER_KEY, noticeChannel, OWN_KEYS, WAITING_KEY } from "../../../src/node/key-names.ts";
import type { Marker, NodeSnapshot, Request, Vote } from "../../../src/node/lock-node.ts";
import { knownNode, markerText, parseMarker } from "../../../src/node/marker-text.ts";
import { ADMIT_SCRIPT, FORGET_SCRIPT, INSPECT_SCRIPT, VOTE_SCRIPT } from "../../../src/node/scripts.ts";
import { argumentsOf } from "../../../src/node/wire/commands.ts";
import { decodeAdmission, decodeSnapshot, decodeVotes } from "../../../src/node/wire/replies.ts";
import * as codec from "../../../src/node/wire/script-codec.ts";
import { type ForgetCall, forgetCall } from "../../../src/node/wire/upkeep-codec.ts";
import type { Wire } from "../../../src/node/wire/wire.ts";
import { snapshotOf } from "./snapshots.ts";

/** Returns whether the waiter is subscribed. Without a key, it only checks. */
export type Notify = (waiter: string, key?: string) => boolean;

/** The ttl that requests need not name. */
export const USUAL_TTL_MS = 1_000;

/** `run_id:master_replid`. The scripts read both by their length. */
export const IDS: string = `${"a".repeat(40)}:${"b".repeat(40)}`;

export class LuaNode {
  readonly #server: ServerFacts;
  readonly #notify: Notify;
  data = new Keyspace();
  refuses: WriteRefusal | undefined;
  /** Whether its client lets it list new records (N11). */
  listsRecords = false;
  /** Sees each command of a script, and may answer in place of the server. */
  intercept: (words: readonly string[]) => Value | undefined = () => undefined;

  /** `server` may change between requests. `marker` comes from a restored snapshot. */
  constructor(server: ServerFacts, marker?: Marker, notify: Notify = () => false) {
    this.#server = server;
    this.#notify = notify;
    if (marker !== undefined)
      this.data.entries.set(MARKER_KEY, { value: markerText(marker), endMs: Infinity });
  }

  get marker(): Marker | undefined {
    return parseMarker(this.data.textOf(MARKER_KEY, 0));
  }

  /** The number of Redis keys that belong to locks, including expired ones that nothing has read. */
  get size(): number {
    return [...this.data.entries.keys()].filter((name) => name !== MARKER_KEY && name !== WAITING_KEY).length;
  }

  copy(server: ServerFacts = this.#server): LuaNode {
    return Object.assign(new LuaNode(server, undefined, this.#notify), { data: this.data.copy() });
  }

  info(section: string): string {
    return infoOf(section, this.#server);
  }

  commands(nowUs: number): Commands {
    const surroundings = {
      refuses: this.refuses,
      isReplica: false,
      info: (section: string) => this.info(section),
      cluster: () => this.info("cluster"),
      random: () => 0,
      publish: (channel: string, key?: string) => this.#notify(channel.slice(noticeChannel("").length), key),
    };
    return new Commands(this.data, surroundings, nowUs);
  }

  run(script: string, call: Wire, nowUs: number): Value {
    const commands = this.commands(nowUs);
    const run = commands.run.bind(commands);
    commands.run = (words) => this.intercept(words) ?? run(words);
    return commands.evaluate(script, argumentsOf(call));
  }

  apply(request: Request, terms: ScriptTerms, nowUs: number): Vote {
    return this.applyAll([request], terms, nowUs)[0]!;
  }

  /** One call, of a client that knows the present marker if it has admitted its incarnation. */
  applyAll(requests: readonly Request[], terms: ScriptTerms, nowUs: number): Vote[] {
    // A batched extension has the usual ttl (K3).
    const usualTtlMs =
      requests.flatMap((each) => (each.op === "extend" && each.others ? [each.ttlMs] : []))[0] ??
      USUAL_TTL_MS;
    const { marker } = this;
    const known =
      marker?.incarnation === terms.incarnation
        ? knownNode(marker, { ...terms, usualTtlMs })
        : { marker: terms.incarnation, floor: 0, votesFromUs: 0 };
    const encoded = requests.map((request) => codec.encodeRequest(request, usualTtlMs));
    const [tauUs = nowUs] = requests.flatMap((request) => ("tauUs" in request ? [request.tauUs] : []));
    const call = codec.voteCall(
      encoded,
      codec.callHead(known, terms, usualTtlMs),
      tauUs,
      terms.provenUntilUs,
      codec.callKeysOf(OWN_KEYS, this.listsRecords),
    );
    const reply = this.run(VOTE_SCRIPT, call, nowUs);
    if (isFailure(reply)) return requests.map(() => failed(reply.err));
    return [...decodeVotes(reply, encoded)!.votes];
  }

  admit(
    request: AdmitRequest,
    terms: Pick<ScriptTerms, "clockWindowMs" | "leadMs">,
    nowUs: number,
    facts?: codec.ReportedFacts,
  ): AdmitReply {
    const call = codec.admitCall(MARKER_KEY, codec.admissionWire(request, terms, facts));
    return decodeAdmission(this.run(ADMIT_SCRIPT, call, nowUs))!;
  }

  /** Returns the number of records deleted. */
  forget(request: ForgetCall, nowUs: number): Value {
    return this.run(FORGET_SCRIPT, forgetCall(request), nowUs);
  }

  inspect(keys: readonly string[], nowUs: number): NodeSnapshot {
    return decodeSnapshot(this.copy().run(INSPECT_SCRIPT, codec.inspectCall(keys), nowUs)) as NodeSnapshot;
  }

  /** Unlike `inspect`, it shows reservations. */
  holders(keys: readonly string[], nowUs: number): (string | undefined)[] {
    return keys.map((key) => {
      const value = this.data.textOf(key, nowUs);
      return isReservation(value ?? "") ? value : snapshotOf(this.data, key, nowUs).holder;
    });
  }

  /** `SET <key> <value> NX PX <ttl>`, as other libraries send it. The value `OTHER_TYPE` stands for a key of another type (N6). */
  setIfAbsent(name: string, text: string, ttlMs: number, nowUs: number): void {
    if (this.data.peek(name, nowUs) !== undefined) return;
    const value = text === OTHER_TYPE ? new SortedSet() : text;
    this.data.entries.set(name, { value, endMs: Math.floor(nowUs / 1_000) + ttlMs });
  }

  /** The score of a member of a sorted set. */
  scoreOf(name: string, member: string, nowUs: number): number | undefined {
    return this.data.setOf(name, nowUs)?.scoreOf(member);
  }

  sweep(nowUs: number): void {
    this.data.sweep(nowUs);
  }
}
