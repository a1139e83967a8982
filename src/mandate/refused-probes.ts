/**
 * The mandate behind an address. A new connection, the probe, shows where the address leads (M5). A server that refuses the probe does
 * not say who it is, so two facts from the open session stand in: this server did the refusing, and no replica of it has been promoted (M6).
 * Replicas are counted and never named, since a sidecar or a NAT gives them all one address.
 * Kernel: one holder depends on this file.
 */
import type { Clock, Instant } from "../clock/clock.ts";
import type { Settings } from "../options/settings.ts";
import type { Confirmation, Denial, Refusal } from "../redis/authority.ts";
import { noticeChannel } from "../table/names.ts";

export interface OpenSession {
  call(command: string, ...args: (string | number)[]): Promise<unknown>;
}

type Terms = Pick<Settings, "addressMoveMs" | "driftFactor">;

export interface Replicas {
  readonly replicas?: number;
  /** How often a replica or a backup has left this process. */
  readonly departedReplicas?: number;
}

/** What the readings have shown from an instant on. */
interface Count {
  readonly since: Instant;
  readonly departed: number;
  readonly online: number;
}

/** One reply to INFO. */
interface Sample {
  readonly askedAt: Instant;
  /** The process had started by then. */
  readonly startedBy: Instant;
  /** So far. Redis counts logins and knocks since 6.2. */
  readonly refusals: Readonly<Record<Refusal, number>>;
  readonly countsErrors: boolean;
  readonly departed: number;
  /** How many of those were only the second connection of a replica. */
  readonly secondChannels: number;
  /** The end of the replication stream. */
  readonly offset: number;
  /** For each replica that is online: how much of the stream it has acknowledged. */
  readonly acknowledged: readonly number[];
}

/** How long a replica that has left is still missed, unless another attaches afterwards. Longer stops locks after a scale-down. */
const DEPARTED_MS = 300_000;
/** Replicas acknowledge once a second, so 15 polls span one acknowledgement. */
const POLL_MS = 100;
const POLLS_MAX = 15;
/** Bounds the memory while a replica lags. */
const SAMPLES_MAX = 32;

const ELSEWHERE = "its address may lead to another server";

/** For one server process. */
export class RefusedProbes {
  /** `elsewhere`: this server did not count a refusal, so the address may lead to another. Only an accepted probe ends that. */
  #probes: "accepted" | "refused" | "elsewhere" = "accepted";
  /** How many probes have begun, and how many of them have ended. */
  #begun = 0;
  #ended = 0;
  readonly #session: OpenSession;
  readonly #terms: Terms;
  readonly #clock: Clock;
  /** Oldest first. */
  readonly #counts: Count[] = [];
  /** No client had reached a new primary by this instant, since the address still led here `addressMoveMs` later (M5). */
  #unmovedAt: Instant;
  /** How many replicas had left by then; undefined if the first reading came later. */
  #departed: number | undefined;
  /** The most replicas that the server has had since `DEPARTED_MS` before then. */
  #online = 0;
  /** Those whose offset not all replicas have passed. */
  #samples: Sample[] = [];
  /** No replica had been promoted by this instant. */
  #provenAt: Instant = -Infinity;

  /** Of INFO. Valkey's count of departures needs that of its commands, from the same moment. */
  #sections: readonly string[] = [];

  /** `reachedAgoMs`: since the last accepted connection was opened. */
  constructor(session: OpenSession, terms: Terms, clock: Clock, reachedAgoMs: number) {
    this.#session = session;
    this.#terms = terms;
    this.#clock = clock;
    this.#unmovedAt = clock.now() - reachedAgoMs - terms.addressMoveMs;
  }

  noteReading({ departedReplicas = NaN, replicas = 0 }: Replicas): void {
    const last = this.#counts.at(-1);
    if (last?.online !== replicas || !Object.is(last.departed, departedReplicas))
      this.#counts.push({ since: this.#clock.now(), departed: departedReplicas, online: replicas });
    this.#forgetCountsBefore(this.#clock.now() - this.#terms.addressMoveMs - DEPARTED_MS);
  }

  /**
   * `isDeclared`: no server under this name had a lock when the present incarnation was declared (C13).
   * `isAlone`: the server can have no replica. A refused probe then stays a fault, with `hasMoved` if another server has answered it.
   */
  async confirm(
    probe: (knocks: boolean) => Promise<Confirmation>,
    isDeclared: boolean,
    isAlone = false,
  ): Promise<Confirmation> {
    const askedAt = this.#clock.now();
    const ended = this.#ended;
    const before = this.#probes === "refused" ? await this.#sample(isDeclared) : undefined;
    this.#begun++;
    const reply = await probe(before !== undefined);
    this.#ended++;
    if (reply.fault === undefined) this.#noteAccepted(askedAt);
    if (reply.fault === undefined || reply.refusal === undefined) return reply;
    if (this.#probes === "accepted") {
      this.#probes = "refused";
      return this.confirm(probe, isDeclared, isAlone);
    }
    if (isAlone) return this.#ofLoneServer(reply, before, isDeclared);
    const isCounted = await this.#hasCounted(reply.refusal, before, isDeclared);
    // The server doesn't say whose refusal it has counted. A probe of another question may have come before the address moved.
    const isHere = isCounted && this.#begun === ended + 1;
    const doubt = isHere ? await this.#doubt(askedAt, isDeclared) : ELSEWHERE;
    return doubt === undefined ? {} : { fault: `${doubt}, and ${reply.fault}` };
  }

  /** A proxy may refuse a connection or a login by itself, but only a server answers a knock. */
  async #ofLoneServer(reply: Denial, before: Sample | undefined, isDeclared: boolean): Promise<Denial> {
    if (reply.refusal === "knock" && before?.countsErrors === true)
      await this.#hasCounted("knock", before, isDeclared);
    return this.#probes === "elsewhere"
      ? { fault: `${ELSEWHERE}, and ${reply.fault}`, hasMoved: true }
      : reply;
  }

  /** Whether this server has counted such a refusal since `before`, as it has for every refused probe so far. */
  async #hasCounted(kind: Refusal, before: Sample | undefined, isDeclared: boolean): Promise<boolean> {
    const after = before && (await this.#sample(isDeclared));
    if (before && after && after.refusals[kind] <= before.refusals[kind]) this.#probes = "elsewhere";
    return after !== undefined && this.#probes !== "elsewhere";
  }

  #noteAccepted(askedAt: Instant): void {
    this.#probes = "accepted";
    this.#unmovedAt = askedAt - this.#terms.addressMoveMs;
    this.#forgetCountsBefore(this.#unmovedAt - DEPARTED_MS);
    this.#departed = this.#counts.findLast(({ since }) => since <= this.#unmovedAt)?.departed;
    this.#online = Math.max(0, ...this.#counts.map(({ online }) => online));
  }

  /** Keeps the count that was in force at `instant`. */
  #forgetCountsBefore(instant: Instant): void {
    while ((this.#counts[1]?.since ?? Infinity) <= instant) this.#counts.shift();
  }

  /** Why a probe that this server has refused cannot count as a confirmation. */
  async #doubt(askedAt: Instant, isDeclared: boolean): Promise<string | undefined> {
    // A new primary waits `addressMoveMs` longer than a mandate lasts (M2), so the proof may be that old. This clock may be slow.
    const { addressMoveMs, driftFactor } = this.#terms;
    for (let polls = 0; this.#provenAt + addressMoveMs * (1 - driftFactor) < askedAt; polls++) {
      if (polls === POLLS_MAX) return "a replica is missing or lags, which may be the new primary";
      await new Promise<void>((resolve) => this.#clock.at(this.#clock.now() + POLL_MS, resolve));
      await this.#sample(isDeclared);
    }
    return undefined;
  }

  /** Undefined if the server does not reply. The message moves the replication stream on, even if nothing else is written. */
  async #sample(isDeclared: boolean): Promise<Sample | undefined> {
    const askedAt = this.#clock.now();
    const [info] = await Promise.all([
      this.#session.call("INFO", ...this.#sections).catch(() => undefined),
      this.#session.call("PUBLISH", noticeChannel(""), "").catch(() => undefined),
    ]);
    if (typeof info !== "string") return undefined;
    if (info.includes("valkey_version:")) this.#sections = ["default", "commandstats"];
    const sample = sampleIn(info, askedAt, this.#clock.now());
    // A replica that has applied a part of the stream was still a replica when that part was written.
    const passed = this.#hasAllReplicas(sample, isDeclared) ? Math.min(...sample.acknowledged) : -Infinity;
    const samples = [...this.#samples, sample];
    for (const each of samples)
      if (passed > each.offset) this.#provenAt = Math.max(this.#provenAt, each.askedAt);
    this.#samples = samples.filter((each) => each.askedAt > this.#provenAt).slice(-SAMPLES_MAX);
    return sample;
  }

  /** Without a reading from `#unmovedAt`, the start of the process stands in. A later start hides the replicas of the process before. */
  #hasAllReplicas(
    { departed, secondChannels, acknowledged, startedBy }: Sample,
    isDeclared: boolean,
  ): boolean {
    const sinceStart = isDeclared || startedBy <= this.#unmovedAt ? 0 : undefined;
    const before = this.#departed ?? sinceStart;
    const hasNoneEverLeft = before !== undefined && secondChannels > 0 && departed === secondChannels;
    return (departed === before || hasNoneEverLeft) && acknowledged.length >= this.#online;
  }
}

function sampleIn(info: string, askedAt: Instant, answeredAt: Instant): Sample {
  const replicas = info.matchAll(/^slave\d+:.*,state=online,offset=(\d+)/gm);
  return {
    askedAt,
    // Redis subtracts whole seconds.
    startedBy: answeredAt - (numberIn(info, "uptime_in_seconds") - 1) * 1_000,
    refusals: {
      connection: sumIn(info, "rejected_connections:"),
      login: sumIn(info, "errorstat_(?:WRONGPASS|NOAUTH):count="),
      knock: sumIn(info, "errorstat_NOPROTO:count="),
    },
    countsErrors: info.includes("# Errorstats"),
    departed: departedReplicasIn(info),
    secondChannels: secondChannelsIn(info),
    offset: numberIn(info, "master_repl_offset"),
    acknowledged: [...replicas].map(([, offset]) => Number(offset)),
  };
}

/** How often a replica or a backup has connected to this process, and left again. NaN if the server does not say. */
function departedReplicasIn(info: string): number {
  return numberIn(info, "sync_full") + numberIn(info, "sync_partial_ok") - numberIn(info, "connected_slaves");
}

/**
 * How many dual-channel syncs of Valkey have ended. Each has one PSYNC that the server counts as no sync, and one SYNC on a second
 * connection, which then leaves. 0 while any sync is under way, since its open connection would hide a departure.
 */
export function secondChannelsIn(info: string): number {
  if (/^slave\d+:.*(?:state=(?!online)|type=(?!replica))/m.test(info)) return 0;
  const callsOf = (command: string) =>
    sumIn(info, `cmdstat_${command}:calls=`) - sumIn(info, `cmdstat_${command}:.*failed_calls=`);
  const uncounted = callsOf("psync") + callsOf("sync") - sumIn(info, "sync_(?:full|partial_ok):");
  return Math.min(callsOf("sync"), uncounted);
}

/** 0 without such a line: INFO lists an error only once it has occurred. */
function sumIn(info: string, start: string): number {
  const counts = info.matchAll(new RegExp(`^${start}(\\d+)`, "gm"));
  return [...counts].reduce((sum, [, count]) => sum + Number(count), 0);
}

function numberIn(info: string, field: string): number {
  return Number(new RegExp(`^${field}:(\\d+)`, "m").exec(info)?.[1]);
}
