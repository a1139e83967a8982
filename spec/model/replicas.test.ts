/** M9: a client without a guard stays on a primary with two replicas, while one of them is promoted. With the real voter and Lua. */
import { describe, expect, test } from "vitest";

import { validityMs } from "../../src/rules.ts";
import * as production from "../../src/single/redis-voter.ts";
import { headOf, Site } from "../../test/kernel/site.ts";
import { at, LONE } from "../../test/kernel/table/server.ts";
import { sequencesOf } from "./sequences.ts";
import { weakened } from "./weakened.ts";

const TTL_MS = 10_000;
/** The other replica follows the promoted one within this time. */
const RECONFIGURED_MS = 2_999;
const STEP_MS = 1_499;

class Replica {
  /** The primary still lists one that is cut off. */
  link: "up" | "cut" | "closed" = "up";
  /** Of the lock, in its copy. */
  endsUs = 0;
}

class Primary extends Site {
  /** The first is the one that may be promoted. */
  readonly all = [new Replica(), new Replica()] as const;
  promotedAt: number | undefined;
  lease: { readonly holder: string; readonly validUntil: number } | undefined;
  serial = 0;
  hasLockedAfterPromotion = false;

  constructor({ RedisVoter }: typeof production, waitReplicas: number) {
    const options = { restartGuard: "trust", waitReplicas };
    super(headOf(), options, LONE, (link, peers, source) => new RedisVoter(link, 0, peers, source));
    this.list();
  }

  /** The promoted replica would grant the key while the lease is valid. */
  get hasLostLease(): boolean {
    return this.promotedAt !== undefined && this.all[0].endsUs < at(this.lease?.validUntil ?? -Infinity);
  }

  list(): void {
    if (this.clock.now() >= (this.promotedAt ?? Infinity) + RECONFIGURED_MS) this.all[1].link = "closed";
    for (const [index, { link }] of this.all.entries())
      this.info[`slave${index}`] = link === "closed" ? undefined : "state=online";
  }

  cut(index: 0 | 1): void {
    if (this.all[index].link === "up") this.all[index].link = "cut";
  }

  promote(): void {
    this.promotedAt ??= this.clock.now();
    if (this.all[0].link === "up") this.all[0].link = "closed";
    this.list();
  }

  /** Replication is as late as it can be: only WAIT brings it about. */
  replicate(holder: string): void {
    const reached = this.all.filter(({ link }) => link === "up");
    for (const replica of reached) replica.endsUs = this.server.entry(holder)?.endsUs ?? 0;
    this.replicas = reached.length;
  }

  /** On a new connection, which has written nothing, WAIT counts every replica at once. */
  waitOnNewConnection(): void {
    this.link.session++;
    this.replicas = this.all.filter(({ link }) => link !== "closed").length;
  }

  /** Extends the lease, or asks for one. */
  async ask(atWait = (holder: string) => this.replicate(holder)): Promise<void> {
    const { lease } = this;
    const holder = lease?.holder ?? `h${this.serial++}`;
    this.instead.set("WAIT", () => atWait(holder));
    const [answer] = await this.take({
      holder,
      ttlMs: TTL_MS,
      ...(lease && { kind: "extend", fence: at(0) }),
    });
    if (answer !== undefined && answer.reason === undefined) {
      this.lease = { holder, validUntil: this.clock.now() + validityMs(TTL_MS, this.peers.terms) };
      this.hasLockedAfterPromotion ||= lease === undefined && this.promotedAt !== undefined;
    } else if (lease === undefined) this.server.give({ holder });
    if (!this.voter.isFit) await this.examine();
  }
}

const VISIBLE = {
  "the client asks": (primary: Primary) => primary.ask(),
  "the client reads": (primary: Primary) => primary.examine(),
  "time passes": async (primary: Primary) => (await primary.clock.advance(STEP_MS), primary.list()),
  "a replica is promoted": (primary: Primary) => primary.promote(),
  "it is promoted between the script and WAIT": (primary: Primary) =>
    primary.ask((holder) => (primary.promote(), primary.replicate(holder))),
};
const EVENTS = {
  ...VISIBLE,
  "it is cut off": (primary: Primary) => primary.cut(0),
  "the other is cut off": (primary: Primary) => primary.cut(1),
  "WAIT goes out on a new connection": (primary: Primary) => primary.ask(() => primary.waitOnNewConnection()),
};
type Event = keyof typeof EVENTS;

async function after(module: typeof production, waitReplicas: number, events: readonly Event[]) {
  const primary = new Primary(module, waitReplicas);
  await primary.examine();
  for (const event of events) await EVENTS[event](primary);
  return primary;
}

const voterWith = (path: string, text: string, replacement: string) =>
  weakened<typeof production>(path, text, replacement, path === VOTER ? [] : [VOTER]);
const [VOTER, REPLICAS] = ["single/redis-voter.ts", "single/replicas.ts"];

describe("M9: if WAIT covers all replicas, the promoted one has each lease for all of its validity", () => {
  async function violation(module = production, waitReplicas = 2): Promise<Event[] | undefined> {
    for (const events of sequencesOf(Object.keys(EVENTS) as Event[], 4))
      if ((await after(module, waitReplicas, [...events, "a replica is promoted"])).hasLostLease)
        return events;
    return undefined;
  }

  test("after any four events", async () => {
    expect(await violation()).toBeUndefined();
    expect((await after(production, 2, ["the client asks"])).lease).toBeDefined();
  });

  test("but not if it covers one of two", async () => {
    expect(await violation(production, 1)).toBeDefined();
  });

  test.each([
    ["the full count", REPLICAS, "replicas >= waitReplicas", "replicas > 0"],
    [
      "a WAIT after each extension",
      VOTER,
      "this.peers.settings.waitReplicas === 0",
      'requests[0].kind !== "lock"',
    ],
    [
      "the same connection",
      VOTER,
      "if (this.link.session !== session) throw new ConnectionEndedError();",
      "",
    ],
  ])("nor without %s", async (_, path, text, replacement) => {
    expect(await violation(await voterWith(path, text, replacement))).toBeDefined();
  });
});

describe("M9: if it covers fewer, no new lock counts once the primary has seen the promoted replica leave", () => {
  async function violation(module = production): Promise<Event[] | undefined> {
    for (const events of sequencesOf(Object.keys(VISIBLE) as Event[], 4))
      if ((await after(module, 1, [...events, "the client asks"])).hasLockedAfterPromotion) return events;
    return undefined;
  }

  test("after any four events", async () => {
    expect(await violation()).toBeUndefined();
    expect((await after(production, 1, ["the client asks"])).lease).toBeDefined();
  });

  test.each([
    ["a reading after each new lock", VOTER, 'kind === "lock" && this.#replicas.areUncovered', "false"],
    ["a count at each reading", VOTER, "this.#replicas.note(this.info);", ""],
    [
      "a pause that outlasts the reconfiguration",
      REPLICAS,
      "AFTER_DEPARTURE_MS = 3_000",
      "AFTER_DEPARTURE_MS = 2_998",
    ],
  ])("but one does without %s", async (_, path, text, replacement) => {
    expect(await violation(await voterWith(path, text, replacement))).toBeDefined();
  });
});
