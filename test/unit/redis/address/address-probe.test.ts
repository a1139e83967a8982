/** Which lockers share the probe of an address (M5). */
import { expect, test } from "vitest";

import { VirtualClock } from "../../../../lab/sim/virtual-clock.ts";
import { AddressProbe, type UnsentProbes } from "../../../../src/redis/address/address-probe.ts";
import type { ConnectionTimes, Dialler, NodeInput } from "../../../../src/redis/connection.ts";
import { madeFrom } from "../../../../src/redis/identity.ts";
import { Link } from "../../../../src/redis/link.ts";
import { Servers } from "../../../../src/redis/servers.ts";

const [OLD, NEW] = ["a".repeat(40), "b".repeat(40)];
const CONFIRMED = {};
const MOVED = { fault: "its address leads to another server now", hasMoved: true };
const TIMES = { connectTimeoutMs: 100, silenceMs: 1_000 };

/** A dial reads its options after 2 ms, and reaches the server to which their host leads then. A probe has its reply 10 ms later. */
function setUp() {
  const clock = new VirtualClock();
  const after = (ms: number) => new Promise<void>((resolve) => clock.at(clock.now() + ms, resolve));
  const hosts: Record<string, string> = { primary: OLD, old: OLD };
  const probes: AbortSignal[] = [];
  const diallerOf = (options = { host: "primary" }) =>
    madeFrom<Dialler>([options], {
      name: "primary",
      open: async ({ signal }) => {
        await after(2);
        const info = `run_id:${hosts[options.host]}\r\n`;
        const send = async ([command]: readonly string[]) => {
          if (command !== "INFO") return [0];
          probes.push(signal);
          return after(10).then(() => info);
        };
        return { send, subscribe: async () => {} };
      },
    });
  const unsent: UnsentProbes = new Map();
  const authority = (probeIdentity?: string) =>
    new AddressProbe({ dialler: diallerOf(), times: TIMES, probeIdentity }, unsent, clock, async () => false);
  const settled = async (replies: Promise<unknown>[]) => (await clock.advance(50), Promise.all(replies));
  const areClosed = () => probes.map(({ aborted }) => aborted);
  return { clock, hosts, diallerOf, authority, settled, areClosed };
}

test("lockers that ask together share a probe, and each compares its own server", async () => {
  const { authority, settled, areClosed } = setUp();
  const replies = [OLD, OLD, NEW].map((runId) => authority("url").confirm(runId));
  expect(await settled(replies)).toEqual([CONFIRMED, CONFIRMED, MOVED]);
  expect(areClosed()).toEqual([true]);
});

test("M1: a probe that has dialled confirms nothing to a locker that asks later", async () => {
  const { clock, hosts, authority, settled } = setUp();
  const first = authority("url").confirm(OLD);
  await clock.advance(4);
  hosts["primary"] = NEW;
  expect(await settled([first, authority("url").confirm(OLD)])).toEqual([CONFIRMED, MOVED]);
});

test("lockers with different probe identities, or with none, have a probe each", async () => {
  const { authority, settled, areClosed } = setUp();
  await settled(["a", "b", undefined, undefined].map((identity) => authority(identity).confirm(OLD)));
  expect(areClosed()).toHaveLength(4);
});

test("a probe identity needs a URL, and depends on it, connectTimeoutMs and unref", () => {
  const servers = new Servers(new VirtualClock(), () => 0);
  const of = (input: NodeInput, times: Partial<ConnectionTimes> = {}) =>
    new Link(servers, input, { ...TIMES, ...times }).probeIdentity;
  const url = "redis://primary";
  expect(of({ host: "primary" })).toBeUndefined();
  expect(of(url, { clientName: "other", isExclusive: true })).toBe(of(url));
  const others = [of("redis://:secret@primary"), of(url, { connectTimeoutMs: 1 }), of(url, { unref: true })];
  expect(others).not.toContain(of(url));
});

test("if the locker that dials closes, its probe ends and the others share a new one", async () => {
  const { clock, authority, settled, areClosed } = setUp();
  const all = [authority("url"), authority("url"), authority("url")];
  const replies = all.map((each) => each.confirm(OLD));
  await clock.advance(4);
  await all[0]?.close();
  await clock.advance(4);
  expect(areClosed()).toEqual([true, false]);
  expect(await settled(replies.slice(1))).toEqual([CONFIRMED, CONFIRMED]);
});

test("closing all lockers ends their probe", async () => {
  const { clock, authority, areClosed } = setUp();
  const all = [authority("url"), authority("url")];
  for (const each of all) void each.confirm(OLD);
  await clock.advance(4);
  await Promise.all(all.map((each) => each.close()));
  await clock.advance(4);
  expect(areClosed()).toEqual([true]);
});

test("a locker that closes before its probe begins does not dial", async () => {
  const { authority, settled, areClosed } = setUp();
  const only = authority("url");
  await settled([only.confirm(OLD), only.close()]);
  expect(areClosed()).toEqual([]);
});

test.each([
  ["before", NEW, MOVED],
  ["during", NEW, MOVED],
  ["before", OLD, CONFIRMED],
])(
  "M5: a locker's own address decides, if another one's is edited %s the probe (%#)",
  async (when, runId, reply) => {
    const { clock, hosts, diallerOf, settled, areClosed } = setUp();
    const servers = new Servers(clock, () => 0);
    const edited = { host: "primary" };
    const [first, second] = [
      new Link(servers, diallerOf(edited), TIMES),
      new Link(servers, diallerOf(), TIMES),
    ];
    for (const link of [first, second]) link.open({ up: () => {}, down: () => {} });
    await clock.advance(5);
    expect(second.server).toBe(first.server);
    hosts["primary"] = runId;
    if (when === "before") edited.host = "old";
    await clock.advance(50);
    const earlier = areClosed().length;
    const asked = second.confirm(OLD);
    await clock.advance(1);
    edited.host = "old";
    expect(await settled([asked])).toEqual([reply]);
    // No probe goes through options that are known to be edited: it may hang, or add a refusal (M6).
    expect(areClosed().length - earlier).toBe(when === "before" ? 1 : 2);
  },
);

test("M6: a probe that knocks does so beside its dial, and is shared with no probe that doesn't", async () => {
  const { clock, diallerOf, settled } = setUp();
  const steps: string[] = [];
  const dialler: Dialler = {
    name: "primary",
    knock: async () => (steps.push("knock"), "no-protocol"),
    open: async (terms) => {
      await diallerOf().open(terms);
      steps.push("login");
      throw new Error("WRONGPASS");
    },
  };
  const probe = new AddressProbe(
    { dialler, times: TIMES, probeIdentity: "url" },
    new Map(),
    clock,
    async () => false,
  );
  const replies = await settled([false, true, true].map((knocks) => probe.confirm(OLD, knocks)));
  expect(replies).toMatchObject([{ refusal: "knock" }, { refusal: "knock" }, { refusal: "knock" }]);
  expect(steps).toEqual(["knock", "login", "login"]);
});
