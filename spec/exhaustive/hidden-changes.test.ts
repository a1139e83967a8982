/**
 * G1, G2, G19: two clients of one server that evicts keys, or fails over behind their open connections, in every order of events. The
 * clients read, admit and check with the production code. An INFO may be any age when a client admits by it.
 */
import { expect, test } from "vitest";

import { verdictOn } from "../../src/fleet/guard/admission-rules.ts";
import * as grantCheck from "../../src/fleet/guard/grant-check.ts";
import { incarnationOf, type ServerInfo } from "../../src/fleet/guard/node-status.ts";
import { factsIn, objection } from "../../src/fleet/guard/server-info.ts";
import type { Marker, Vote } from "../../src/node/lock-node.ts";
import { admit, NEUTRAL_ADMISSION } from "../../src/node/format/admission.ts";
import { safetyValuesOf } from "../../src/options/safety-terms.ts";
import { weakened, type Weakening } from "./weakened.ts";

/** In ticks. A lock, a lease and a quarantine last equally long. */
const TTL = 2;
const LAST_TICK = 2;
const FAULTS_MAX = 2;
const ADMISSIONS_MAX = 2;
const TERMS = safetyValuesOf({ mode: "single", restartGuard: "strict" });
const NO_BOUNDS = { notBeforeUs: 0, youngSinceUs: 0 };

/** `promote` replaces the process by its replica. `fail back` gives the same process that replica's data. */
type Fault = "evict lock" | "evict marker" | "promote" | "fail back";

interface Service {
  readonly hides: readonly string[];
  readonly refusesInfo?: true;
  readonly faults: readonly Fault[];
}

interface Data {
  readonly marker?: Marker | undefined;
  readonly lock?: { readonly holder: number; readonly until: number } | undefined;
}

/** What INFO depends on. */
type Counts = Readonly<{ process: number; term: number; evicted: number }>;

interface Client {
  readonly read: Counts;
  /** Undefined while the reading calls for an ADMIT. */
  readonly admitted?: Marker | undefined;
  /** A grant that has yet to be checked. */
  readonly grant?: Pick<Client, "read"> & { marker: Marker; isNew: boolean; until: number };
  readonly validUntil: number;
}

interface World extends Data, Counts {
  readonly tick: number;
  readonly clients: readonly Client[];
  readonly faults: number;
  readonly admissions: number;
}

class Model {
  readonly #service: Service;
  readonly #rules: typeof grantCheck;
  readonly #start: World;
  readonly #infos = new Map<string, ServerInfo>();

  constructor(service: Service, rules: typeof grantCheck = grantCheck) {
    this.#service = service;
    this.#rules = rules;
    this.#start = this.#first();
  }

  info({ process, term, evicted }: Counts): ServerInfo {
    const name = [process, term, evicted].join();
    const known = this.#infos.get(name);
    if (known !== undefined) return known;
    const evicts = this.#service.faults.includes("evict lock");
    const fields = new Map([
      ["run_id", `${process}`.repeat(40)],
      ["master_replid", `${term}`.repeat(40)],
      ["evicted_keys", `${evicted}`],
      ["maxmemory", "1"],
      ["maxmemory_policy", evicts ? "allkeys-lru" : "noeviction"],
    ]);
    for (const field of this.#service.hides) fields.delete(field);
    const moment = { nodeUs: 1e9, askedAt: 0, answeredAt: 0, marker: undefined, otherVersion: undefined };
    const info = { ...factsIn(fields), ...moment };
    this.#infos.set(name, info);
    return info;
  }

  /** Whether two leases can be valid together, and whether a later incarnation grants one. */
  explore(): { readonly overlaps: boolean; readonly recovers: boolean } {
    const worlds = new Map([[keyOf(this.#start), this.#start]]);
    let recovers = false;
    for (const world of worlds.values()) {
      const holders = world.clients.filter(({ validUntil }) => validUntil > world.tick);
      if (holders.length > 1) return { overlaps: true, recovers };
      recovers ||= holders.some(({ admitted }) => (admitted?.sinceUs ?? -1) >= 0);
      for (const next of this.#steps(world)) worlds.set(keyOf(next), next);
    }
    return { overlaps: false, recovers };
  }

  get #skipsInfo(): boolean {
    return this.#service.refusesInfo === true || this.info(START).lacks.length > 0;
  }

  /** An incarnation whose quarantine has ended. */
  #first(): World {
    const marker = this.#admitted(undefined, START, START, -TTL * 1_000);
    const client = { read: START, admitted: marker, validUntil: 0 };
    const counts = { tick: 0, faults: 0, admissions: 0, ...START };
    return { ...counts, marker, lock: undefined, clients: [client, client] };
  }

  *#steps(world: World): Generator<World> {
    if (world.tick < LAST_TICK) yield { ...world, tick: world.tick + 1 };
    for (const fault of world.faults < FAULTS_MAX ? this.#service.faults : [])
      for (const next of after(world, fault, this.#start)) yield { ...next, faults: world.faults + 1 };
    for (const [index, client] of world.clients.entries()) {
      const steps = client.grant
        ? [this.#check(world, client)]
        : [this.#read(world, client), this.#admit(world, client), this.#ask(world, client, index)];
      for (const [next = world, changed] of steps)
        if (changed !== undefined) yield { ...next, clients: world.clients.with(index, changed) };
    }
  }

  #read({ process, term, evicted, marker }: World, client: Client): Step {
    const read = { process, term, evicted };
    const isKnown = verdictOn({ ...this.info(read), marker }, NO_BOUNDS, TERMS) === "known";
    return [undefined, { ...client, read, admitted: isKnown ? marker : undefined }];
  }

  #admit(world: World, client: Client): Step {
    if (client.admitted !== undefined || world.admissions === ADMISSIONS_MAX) return [];
    const nowUs = world.tick * 1_000 + world.admissions;
    const marker = this.#admitted(world.marker, client.read, this.#skipsInfo ? client.read : world, nowUs);
    if (marker === undefined) return [];
    return [
      { ...world, marker, admissions: world.admissions + 1 },
      { ...client, admitted: marker },
    ];
  }

  /** `believed`: what the script takes for the server's INFO. */
  #admitted(old: Marker | undefined, read: Counts, believed: Counts, nowUs: number): Marker | undefined {
    const facts = { ...this.info(believed), wasReplica: true, history: "" };
    const request = { ...NEUTRAL_ADMISSION, incarnation: incarnationOf(this.info(read)) };
    const reply = admit(old, facts, request, { clockWindowMs: 0, leadMs: 0 }, nowUs);
    return reply.kind === "admitted" ? reply.marker : undefined;
  }

  /** An acquire, or an extension, which a client may send for any lock that the server shows as its own. */
  #ask(world: World, client: Client, holder: number): Step {
    const { admitted: marker, read } = client;
    if (marker === undefined || marker.incarnation !== world.marker?.incarnation) return [];
    if (!this.#skipsInfo && world.marker.replicationId !== this.info(world).replicationId) return [];
    if (world.tick < Math.floor(marker.sinceUs / 1_000) + TTL) return [];
    const isNew = (world.lock?.until ?? 0) <= world.tick;
    if (!isNew && world.lock?.holder !== holder) return [];
    const until = world.tick + TTL;
    return [
      { ...world, lock: { holder, until } },
      { ...client, grant: { read, marker, isNew, until } },
    ];
  }

  #check(world: World, { grant, ...client }: Client): Step {
    if (grant === undefined) return [];
    const { checksFor, changesBetween, needsCheck } = this.#rules;
    const admitted = { ...this.info(grant.read), evictedKeys: grant.marker.evictedKeys };
    const checks = checksFor(admitted, this.#skipsInfo, TERMS);
    const fails =
      checks && needsCheck(GRANTED, grant.isNew, changesBetween(admitted, this.info(world), checks));
    // Only a valid lease is extended (K3).
    const counts = fails !== true && (grant.isNew || client.validUntil > world.tick);
    return [undefined, counts ? { ...client, validUntil: grant.until } : client];
  }
}

type Step = readonly [world?: World | undefined, client?: Client];

const START: Counts = { process: 1, term: 1, evicted: 0 };
const GRANTED: Vote = { kind: "granted", nowUs: 0, tookMs: 0 };

/** A replica has all data, or lacks the lock, or has only the data of the start. */
function after(world: World, fault: Fault, start: World): World[] {
  if (fault === "evict lock") return [{ ...world, lock: undefined, evicted: world.evicted + 1 }];
  if (fault === "evict marker") return [{ ...world, marker: undefined, evicted: world.evicted + 1 }];
  const process = fault === "promote" ? { process: world.process + 1, evicted: 0 } : {};
  const promoted = { ...world, ...process, term: world.term + 1 };
  return [promoted, { ...promoted, lock: undefined }, { ...promoted, lock: undefined, marker: start.marker }];
}

/** Equal for worlds that differ only in the order of their clients. The start of a marker names its incarnation. */
function keyOf(world: World): string {
  const { tick, lock, faults, admissions } = world;
  const counts = ({ process, term, evicted }: Counts) => `${process}${term}${evicted}`;
  const name = (marker?: Marker) => marker && `${marker.sinceUs}/${marker.evictedKeys}`;
  const clients = world.clients.map(({ read, admitted, grant, validUntil }, index) =>
    [
      [counts(read), name(admitted), Math.max(validUntil, tick), grant?.isNew, grant?.until],
      lock?.holder === index ? Math.max(lock.until, tick) : tick,
    ].join(),
  );
  return [tick, faults, admissions, counts(world), name(world.marker), ...clients.toSorted()].join(" ");
}

const EVICTIONS = ["evict lock", "evict marker"] as const;
const FAILOVERS = ["promote", "fail back"] as const;

const GUARDED = {
  "an evicting policy": { hides: [], faults: [...EVICTIONS, "promote"] },
  "a hidden policy": { hides: ["maxmemory_policy", "maxmemory"], faults: EVICTIONS },
  "no INFO in scripts": { hides: [], refusesInfo: true, faults: FAILOVERS },
  "only master_replid": { hides: ["run_id"], faults: FAILOVERS },
  "only run_id, and a hidden policy": {
    hides: ["master_replid", "maxmemory_policy"],
    faults: [...EVICTIONS, "promote"],
  },
} satisfies Record<string, Service>;

const refusalOf = (model: Model) => objection(model.info(START), TERMS, true);

test.each(Object.entries(GUARDED))("G19: a server with %s votes, and has no second holder", (_, service) => {
  const model = new Model(service);
  expect(refusalOf(model)).toBeUndefined();
  expect(model.explore()).toEqual({ overlaps: false, recovers: true });
});

test.each<[string, Service]>([
  ["neither id", { hides: ["run_id", "master_replid"], faults: ["promote"] }],
  ["evictions that it doesn't count", { hides: ["evicted_keys"], faults: EVICTIONS }],
])("G1, G2: a server with %s would have one, and is refused", (_, service) => {
  const model = new Model(service);
  expect(refusalOf(model)?.isLasting).toBe(true);
  expect(model.explore().overlaps).toBe(true);
});

test("G1: the stated limit is real: run_id alone doesn't show a failover and back", () => {
  expect(new Model({ hides: ["master_replid"], faults: ["fail back"] }).explore().overlaps).toBe(true);
});

test.each<readonly [keyof typeof GUARDED, ...Weakening]>([
  ["a hidden policy", "the count", "changesBetween", "_now.evictedKeys !== _", "false"],
  ["an evicting policy", "the process", "changesBetween", "_now.runId !== _", "false"],
  ["a hidden policy", "new locks", "needsCheck", "_checks.evictions && _isNewLock", "false"],
  ["no INFO in scripts", "the replication id", "changesBetween", "_now.replicationId !== _", "false"],
])("G19: a server with %s would have one without the check of %s", async (name, _, ...change) => {
  expect(new Model(GUARDED[name], await weakened(change)).explore().overlaps).toBe(true);
});
