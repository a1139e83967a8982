/**
 * M2, M5: a name moves once, and the old server goes on running. With the real voter, mandate, routes, dates and Lua.
 *
 * The two servers share no state, so each has its own search. One finds how soon after the move a rival's lock can count on the new server.
 * The other looks for a vote of the old one whose lease would still be valid then.
 */
import dns from "node:dns";

import { afterAll, describe, expect, test, vi } from "vitest";

import { resolvable } from "../../src/redis/address/name-lookups.ts";
import type { Confirmation } from "../../src/redis/authority.ts";
import { count, DRIFT_FACTOR, UNSLEWED, validityMs, type Vote } from "../../src/rules.ts";
import * as production from "../../src/single/redis-voter.ts";
import { SECOND, Site } from "../../test/kernel/site.ts";
import { at, LONE } from "../../test/kernel/table/server.ts";
import { sequencesOf } from "./sequences.ts";
import { weakened } from "./weakened.ts";

type Module = typeof production;

const VALIDITY_MS = validityMs(LONE.horizonMs, LONE);
const [OLD_IP, NEW_IP] = ["192.0.2.1", "192.0.2.2"];
const ENDS = `addr=192.0.2.100:50000 laddr=${OLD_IP}:6379`;

const ADDRESSES = {
  "a host name": { host: "db.test", seen: ENDS },
  "a proxy's address": { host: OLD_IP, seen: "addr=192.0.2.1:50001 laddr=192.0.2.7:6379" },
  "a sidecar's port": { host: "127.0.0.1", seen: "addr=192.0.2.100:50001 laddr=192.0.2.7:6379" },
  "the server's own address": { host: OLD_IP, seen: ENDS },
};
type Address = keyof typeof ADDRESSES;

/** `moveMs`: for how long new connections may still reach the old server. `slowBy`: the holder's clock. */
const MOVES = {
  "at once to another server": { moveMs: 0, slowBy: UNSLEWED, options: {} },
  "to a promoted replica": { moveMs: 5_000, slowBy: DRIFT_FACTOR, options: {} },
  "within addressMoveMs": { moveMs: 3_000, slowBy: DRIFT_FACTOR, options: { addressMoveMs: 3_000 } },
};
type Move = keyof typeof MOVES;

interface Deployment {
  readonly address: Address;
  readonly move: Move;
}

let resolved = OLD_IP;
const lookup = vi.spyOn(dns, "lookup").mockImplementation(((
  _: string,
  __: unknown,
  reply: (...given: unknown[]) => void,
) => {
  reply(null, [{ address: resolved, family: 4 }]);
}) as typeof dns.lookup);
afterAll(() => lookup.mockRestore());

function resolveTo(address: string): Promise<void> {
  resolved = address;
  return resolvable({ host: "db.test" }, new AbortController().signal);
}

type Probe = (client: Client, knocks: boolean) => Confirmation | Promise<Confirmation>;
const FAILED = { fault: "failed" };
const refusal = (knocks: boolean) => ({ ...FAILED, refusal: knocks ? "knock" : "login" }) as const;

const PROBES = {
  "reach the old server": () => ({}),
  "are refused by the old server": ({ info }, knocks) => {
    const field = knocks ? "errorstat_NOPROTO" : "errorstat_WRONGPASS";
    info[field] = `count=${Number(info[field]?.slice(6) ?? 0) + 1}`;
    return refusal(knocks);
  },
  "reach the new server": () => ({ ...FAILED, hasMoved: true }),
  "are refused by the new server": (_, knocks) => refusal(knocks),
  "fail at another IP address": async () => (await resolveTo(NEW_IP), FAILED),
  fail: () => FAILED,
  "time out": ({ clock }) => new Promise((reply) => clock.at(clock.now() + 2_000, () => reply(FAILED))),
  hang: () => new Promise(() => {}),
} satisfies Record<string, Probe>;
type Fate = keyof typeof PROBES;

/** One client and its server. */
class Client extends Site {
  probes: Fate = "reach the old server";

  constructor({ RedisVoter }: Module, { address, move }: Deployment, host = ADDRESSES[address].host) {
    super("", MOVES[move].options, LONE, (link, peers) => {
      Object.assign(link, { name: `${host}:6379`, dialler: {} });
      return new RedisVoter(link, 0, peers);
    });
    const { link } = this;
    const { call } = link;
    Object.assign(this.info, { master_replid2: "0".repeat(40), tcp_port: "6379", "# Errorstats": "" });
    Object.assign(link.server.connection, { way: { endpoint: { host, port: 6_379 }, ends: ENDS } });
    Object.assign(link, {
      probe: { reachedAgoMs: () => 0, addresses: host === "db.test" ? [{ address: OLD_IP }] : [] },
      confirm: async (_: string, knocks: boolean) => PROBES[this.probes](this, knocks),
      call: async (...words: string[]) => (words[0] === "CLIENT" ? ADDRESSES[address].seen : call(...words)),
    });
  }

  /** As a locker's upkeep does. */
  async readAndDate(): Promise<void> {
    await this.examine();
    await this.voter.date(this.head?.name ?? "", at(this.clock.now()));
  }

  async declare(): Promise<void> {
    await this.examine();
    await this.voter.setDate(0);
  }

  async locks(): Promise<boolean> {
    const [answer] = await this.take();
    await this.give();
    return answer !== undefined && answer.reason === undefined && count([answer as Vote], LONE) !== undefined;
  }

  /** The answers, which may come later. */
  extend() {
    return this.take({ kind: "extend", fence: at(0), ttlMs: LONE.horizonMs });
  }

  attachReplica(): void {
    Object.assign(this.info, { master_replid: SECOND, repl_backlog_active: "1", slave0: "state=online" });
  }
}

/** Every sequence without repeats. */
function ordersOf<T>(events: readonly T[], length: number): T[][] {
  return [...sequencesOf(events, length)].filter((each) => new Set(each).size === length);
}

// The new server

/** What a client does there under another name, before the move. */
const BY_ALIAS = {
  "reads and dates": (alias: Client) => alias.readAndDate(),
  "runs init": (alias: Client) => alias.declare(),
  locks: (alias: Client) => alias.locks(),
  "waits out a quarantine": async (alias: Client) => (await alias.clock.advance(20_000), alias.examine()),
};
type Past = keyof typeof BY_ALIAS;

/** The others are known limits. */
function pastsOf({ address, move }: Deployment): Past[] {
  const pasts: Past[] = ["reads and dates", "waits out a quarantine"];
  if (address === "a host name" || address === "a proxy's address") return [...pasts, "locks", "runs init"];
  return move === "at once to another server" ? pasts : [...pasts, "locks"];
}

/** From the rival's first connection to its first lock, by the server's clock. */
async function waitAfter(module: Module, deployment: Deployment, past: readonly Past[]): Promise<number> {
  const [alias, rival] = [new Client(module, deployment, "alias.test"), new Client(module, deployment)];
  if (deployment.move === "to a promoted replica") alias.info["master_replid2"] = SECOND;
  for (const event of past) await BY_ALIAS[event](alias);
  Object.assign(rival, { server: alias.server, info: alias.info });
  await rival.clock.advance(alias.clock.now());
  for (await rival.readAndDate(); !(await rival.locks()); await rival.examine()) {
    const leftMs = Number(rival.voter.table.quarantine?.endsAt) - rival.clock.now();
    if (!(leftMs > 0)) throw new Error(`the rival gets no lock after ${past.join()}`);
    await rival.clock.advance(Math.max(1, leftMs - 1));
  }
  return rival.clock.now() - alias.clock.now();
}

async function shortestWait(module: Module, deployment: Deployment) {
  let ms = Infinity;
  for (const past of [0, 1, 2, 3].flatMap((length) => ordersOf(pastsOf(deployment), length)))
    ms = Math.min(ms, await waitAfter(module, deployment, past));
  return ms;
}

// The old server

/** While new connections still lead there. */
const BEFORE = {
  "the holder extends": (holder: Client) => holder.extend(),
  "the holder reads": (holder: Client) => holder.examine(),
  "the holder probes": (holder: Client) => holder.during(() => holder.voter.mandate.confirmDate([])),
  "the holder is idle": (holder: Client) => holder.clock.advance(80_000),
  "the old server refuses new connections": (holder: Client) =>
    void (holder.probes = "are refused by the old server"),
};
type Event = keyof typeof BEFORE;

/** Where the old server can have no replica, M5 assumes that a failure without any sign of another server stops all clients. */
function fatesOf({ address, move }: Deployment): Fate[] {
  const fates: Fate[] = ["reach the new server", "are refused by the new server", "hang"];
  if (move !== "at once to another server") return [...fates, "fail", "time out"];
  return address === "a host name" ? [...fates, "fail at another IP address"] : fates;
}

async function holderOf(module: Module, deployment: Deployment): Promise<Client> {
  const holder = new Client(module, deployment);
  await resolveTo(OLD_IP);
  await holder.declare();
  if (!(await holder.locks())) throw new Error("the holder gets no lock");
  if (deployment.move === "to a promoted replica") holder.attachReplica();
  return holder;
}

/** Whether an extension counts that is sent too late for a rival who has waited so long. The last connection to the old server was just now. */
async function outlasts(holder: Client, { move }: Deployment, waitMs: number): Promise<boolean> {
  const { moveMs, slowBy } = MOVES[move];
  const leftMs = (waitMs - moveMs / (1 - DRIFT_FACTOR)) * (1 - slowBy);
  if (leftMs < VALIDITY_MS) return true;
  await holder.clock.advance(Math.floor(leftMs - VALIDITY_MS) + 1);
  // The first may only show that the server must be read again.
  const answers = [await holder.extend(), await holder.extend()];
  await holder.clock.advance(2_500);
  return answers.flat().some(({ reason }) => reason === undefined);
}

async function violation(module: Module, deployment: Deployment, fates = fatesOf(deployment)) {
  const waitMs = await shortestWait(module, deployment);
  for (const events of ordersOf(Object.keys(BEFORE) as Event[], 3))
    for (const fate of fates) {
      const holder = await holderOf(module, deployment);
      for (const event of events) await BEFORE[event](holder);
      holder.probes = fate;
      if (await outlasts(holder, deployment, waitMs)) return { waitMs, events, fate };
    }
  return undefined;
}

const [HOST, PROXY, SIDECAR, OWN] = Object.keys(ADDRESSES) as [Address, Address, Address, Address];
const [AT_ONCE, PROMOTED, SLOWLY] = Object.keys(MOVES) as [Move, Move, Move];

// A server's own address moves to a server that was no replica only by ending its connections.
const DEPLOYMENTS = [HOST, PROXY, SIDECAR, OWN]
  .flatMap((address) => [AT_ONCE, PROMOTED, SLOWLY].map((move) => ({ address, move })))
  .filter(({ address, move }) => address !== OWN || move !== AT_ONCE);

test.each(DEPLOYMENTS)("no lease outlasts a rival's wait if $address moves $move", async (deployment) => {
  expect(await violation(production, deployment)).toBeUndefined();
  const unmoved = await holderOf(production, deployment);
  expect(await outlasts(unmoved, deployment, await waitAfter(production, deployment, []))).toBe(true);
});

const [RULES, ROUTE, REFUSED] = ["rules.ts", "redis/address/route.ts", "mandate/refused-probes.ts"];
const [ADDRESS, WATCH] = ["mandate/address.ts", "single/table-watch.ts"];
const IMPORTERS = [ADDRESS, "single/admission.ts", "single/redis-voter.ts"];

test.each<[string, Address, Move, string, string, string]>([
  ["a date for each name", HOST, AT_ONCE, WATCH, "needsOwnDate === true ||", ""],
  [
    "one for a proxy's address",
    PROXY,
    AT_ONCE,
    ADDRESS,
    'this.#knownRoute !== "fixed" &&',
    'this.#knownRoute === "direct" &&',
  ],
  ["one on an unused server", SIDECAR, AT_ONCE, WATCH, "|| !isUsed));", "));"],
  ["one on a successor in use", OWN, PROMOTED, WATCH, "(hasPredecessor === true ||", "("],
  ["a successor's wait for the mandate", HOST, SLOWLY, RULES, "return MANDATE_MS + ", "return "],
  ["its wait for a fast clock", HOST, SLOWLY, RULES, "moveMs / (1 - driftFactor)", "moveMs"],
  ["a promotion as a sign of a successor", HOST, PROMOTED, ADDRESS, "|| wasPromoted(info)", ""],
  ["addressMoveMs as one", HOST, SLOWLY, ADDRESS, "|| this.#settings.isAddressMovable", ""],
  ["a brief mandate", HOST, AT_ONCE, ADDRESS, ": briefMandateMs(this.#terms);", ": mandateMs(this.#terms);"],
  ["its margin for a slow clock", HOST, AT_ONCE, RULES, "(1 - Math.min(terms.driftFactor, UNSLEWED))", "1"],
  ["that of the usual mandate", HOST, SLOWLY, RULES, "MANDATE_MS * (1 - driftFactor)", "MANDATE_MS"],
  ["probes of a host name", HOST, AT_ONCE, ROUTE, '? "fixed" : "direct"', '? "fixed" : "fixed"'],
  [
    "probes through a proxy",
    PROXY,
    AT_ONCE,
    ROUTE,
    '!== ends) return "forwarded";',
    '!== ends) return "fixed";',
  ],
  [
    "probes of a server with a replica",
    OWN,
    PROMOTED,
    ADDRESS,
    "isFixed && !this.#mayHaveReplicas",
    "isFixed",
  ],
  ["a failed probe that denies such a server", HOST, PROMOTED, ADDRESS, 'this.#past !== "standalone" ||', ""],
  ["one that has reached another", HOST, AT_ONCE, ADDRESS, "reply.hasMoved === true ||", ""],
  [
    "one whose knock another has answered",
    HOST,
    AT_ONCE,
    REFUSED,
    'reply.refusal === "knock" &&',
    "false &&",
  ],
  [
    "one whose name has another address",
    HOST,
    AT_ONCE,
    ADDRESS,
    "if (resolvesElsewhere(this.#link))",
    "if (false)",
  ],
])("one does without %s", async (_, address, move, path, text, replacement) => {
  const module = await weakened<Module>(path, text, replacement, IMPORTERS);
  expect(await violation(module, { address, move })).toBeDefined();
});

test("a copy that nothing weakens finds none", async () => {
  const module = await weakened<Module>(
    RULES,
    "export function quorumOf",
    "export function quorumOf",
    IMPORTERS,
  );
  expect(await violation(module, { address: SIDECAR, move: AT_ONCE })).toBeUndefined();
});

describe("the known limits", () => {
  test("a sidecar's port moves to a server that is declared", async () => {
    expect(await waitAfter(production, { address: SIDECAR, move: AT_ONCE }, ["runs init"])).toBe(0);
  });

  test("a proxy moves to a server that the holder can't reach", async () => {
    expect(await violation(production, { address: PROXY, move: AT_ONCE }, ["fail"])).toBeDefined();
  });
});

test.each([0, 300, 600, 900, 1_200, 1_500])(
  "no lease outlasts a move after probes have timed out for 3 s and %i ms",
  async (more) => {
    const deployment = { address: HOST, move: AT_ONCE };
    const holder = await holderOf(production, deployment);
    holder.probes = "time out";
    for (let ms = 0; ms < 3_000 + more; ms += 100) {
      await holder.extend();
      await holder.clock.advance(100);
    }
    holder.probes = "reach the new server";
    expect(await outlasts(holder, deployment, await waitAfter(production, deployment, []))).toBe(false);
  },
);
