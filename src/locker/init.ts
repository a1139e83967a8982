/** `init` declares the servers of all shards new (G4), unless one of them shows that locks are in use (G16). */
import type { Clock } from "../clock/clock.ts";
import { sleep } from "../clock/latch.ts";
import { notedTtlMs, type NoteRules } from "../clock/validity.ts";
import { readUse } from "../fleet/guard/signs-of-use.ts";
import { controlOf } from "../lease/lease.ts";
import type { FleetNodeState } from "../node/fleet.ts";
import type { Link } from "../redis/link.ts";
import { printable } from "../support/text.ts";
import type { ShardContext } from "./build.ts";
import type { Shard } from "./shard.ts";

export interface InitTerms {
  readonly resetsFences: boolean;
  readonly isForced: boolean;
}

export interface Use {
  /** As a clause; undefined if nothing shows that locks are in use. */
  readonly sign: string | undefined;
  readonly hasQuarantine: boolean;
  /** The longest of the servers: see `ServerUse`. */
  readonly reconnectMs: number;
  /** Likewise. */
  readonly knownForMs: number;
}

/** Part of the environment of `holdfast init`, which reports what the states alone don't show. */
export interface InitWatcher {
  /** Called if no server is declared, with the sign of use as a clause. */
  readonly onInitDeclined?: (sign: string) => void;
}

/** A few seconds of scanning. A larger server counts as in use until its noted ttls have aged (N3). */
const SCANNED_KEYS_MAX = 1_000_000;
/** Without a quarantine, a declaration gains too little to delay an application's start. */
const ROUTINE_KEYS_MAX = 10_000;
/** A server that is silent for longer counts as down, but not before `ROUNDS_MIN`: this process may have been paused. */
const SILENCE_MS = 5_000;
const ROUNDS_MIN = 3;
const PAUSE_MS = 250;

export async function init(
  shards: readonly Shard[],
  { resetsFences, isForced }: InitTerms,
  context: ShardContext & InitWatcher,
): Promise<readonly FleetNodeState[]> {
  const use = isForced ? undefined : await findUse(shards, context);
  if (use === undefined || !declines(use, resetsFences))
    return (await Promise.all(shards.map(({ fleet }) => fleet.init(resetsFences)))).flat();
  context.onInitDeclined?.(use.sign);
  if (use.hasQuarantine)
    context.warn(
      "HOLDFAST_INIT",
      `init has ended no quarantine${resetsFences ? " and reset no fence" : ""}, since locks may be in use: ${use.sign}. ` +
        "The quarantine keeps a held lock from getting a second holder, and ends by itself",
    );
  return shards.flatMap(({ fleet }) => fleet.state());
}

/** Fences are reset while locks are in use, unless that would also end a quarantine. */
export function declines(use: Use, resetsFences: boolean): use is Use & { sign: string } {
  return use.sign !== undefined && (use.hasQuarantine || !resetsFences);
}

/** Servers that have just restarted look new, so they are read again once their clients have had the time to reconnect. */
export async function findUse(shards: readonly Shard[], context: ShardContext): Promise<Use> {
  const use = await readUntilComplete(shards, context);
  if (use.sign !== undefined || use.reconnectMs === 0 || context.areServersNew?.() === true) return use;
  await sleep(context.clock, use.reconnectMs, [context.closing]);
  return readUntilComplete(shards, context);
}

/** A server that stops replying may be the only one with a sign, so all are read again until it is back or counts as down. */
export async function readUntilComplete(
  shards: readonly Shard[],
  { clock, closing, safety }: ShardContext,
): Promise<Use> {
  const awaited = new Set<Link>();
  const deadline = clock.now() + SILENCE_MS;
  for (let round = 1; ; round++) {
    await Promise.all(shards.flatMap(({ fleet }) => fleet.examined?.() ?? []));
    const asked = shards.flatMap(serversOf).filter(({ link }) => link.isReady);
    for (const { link } of asked) awaited.add(link);
    const { read, ...use } = await readAll(asked, clock);
    if (shards.some((shard) => heldTtlMs(shard, safety) > 0))
      return { ...use, sign: "this locker holds a lease" };
    const unread = shards.flatMap(serversOf).filter(({ link, state }) => {
      const isSilent = awaited.has(link) && state.cause !== "nothing-listens";
      return !read.has(link) && state.state !== "excluded" && (link.isReady || isSilent);
    });
    if (use.sign !== undefined || unread.length === 0 || closing.aborted) return use;
    if (round >= ROUNDS_MIN && clock.now() > deadline) {
      const node = unread.find(({ link }) => link.isReady)?.state.node;
      return node === undefined
        ? use
        : { ...use, sign: `${printable(node)} could not be read`, hasQuarantine: true };
    }
    await sleep(clock, PAUSE_MS, [closing]);
  }
}

async function readAll(servers: readonly Server[], clock: Clock): Promise<Use & { read: ReadonlySet<Link> }> {
  const readings = servers.map(({ link, state, markerKeys }) =>
    readUse(link, state, clock, markerKeys()).then(
      (use) => [{ link, node: printable(state.node), use }],
      () => [],
    ),
  );
  const found = (await Promise.all(readings)).flat();
  const hasQuarantine = found.some(({ use }) => use.isQuarantined);
  const keysMax = hasQuarantine ? SCANNED_KEYS_MAX : ROUTINE_KEYS_MAX;
  const signs = found.map(({ node, use }) => use.sign(keysMax).then((sign) => sign && `${node} ${sign}`));
  const sign = (await Promise.all(signs)).find((each) => each !== undefined);
  const reconnectMs = Math.max(0, ...found.map(({ use }) => use.reconnectMs));
  const knownForMs = Math.max(0, ...found.map(({ use }) => use.knownForMs));
  return { sign, hasQuarantine, reconnectMs, knownForMs, read: new Set(found.map(({ link }) => link)) };
}

/** The longest ttl of the shard's valid leases; 0 without one. */
export function heldTtlMs({ acquirer }: Shard, terms: NoteRules): number {
  const held = acquirer.held.leases().filter((lease) => controlOf(lease).isLive);
  return held.reduce((ms, lease) => Math.max(ms, notedTtlMs(controlOf(lease).lock.ttlMs, terms)), 0);
}

interface Server {
  readonly link: Link;
  readonly state: FleetNodeState;
  readonly markerKeys: () => readonly string[] | undefined;
}

function serversOf({ fleet, backend }: Shard): Server[] {
  const links = backend.links();
  return fleet.state().flatMap((state, index) => {
    const link = links[index];
    return link ? [{ link, state, markerKeys: () => fleet.markerKeysOf?.(index) }] : [];
  });
}
