/** M6: when a refused probe counts as a confirmation. */
import { expect, test } from "vitest";

import { VirtualClock } from "../../../lab/sim/virtual-clock.ts";
import { RefusedProbes, secondChannelsIn } from "../../../src/mandate/refused-probes.ts";
import type { Confirmation } from "../../../src/redis/authority.ts";

const REFUSED = { fault: "WRONGPASS", refusal: "knock" } as const;
const CONFIRMED = {};
const ELSEWHERE = { fault: "its address may lead to another server, and WRONGPASS" };
const MISSING = { fault: "a replica is missing or lags, which may be the new primary, and WRONGPASS" };

/** A primary whose replicas acknowledge everything, unless they are `stuck`. It reports them all under one address. */
function primary(addressMoveMs: number, ...names: string[]) {
  const clock = new VirtualClock(0);
  const server = {
    counter: "errorstat_NOPROTO:count=",
    refusals: 0,
    resyncs: 0,
    /** Set for Valkey. */
    commandStats: "",
    uptimeS: 3_600,
    isDeclared: false,
    offset: 100,
    replicas: new Map(names.map((name) => [name, 100])),
    stuck: new Set<string>(),
    isDown: false,
    commands: [] as string[],
    knocks: [] as boolean[],
  };
  const call = (...command: (string | number)[]) => {
    server.commands.push(command.join(" "));
    if (server.isDown) return Promise.reject(new Error("ended"));
    if (command[0] === "PUBLISH") {
      server.offset++;
      for (const name of server.replicas.keys())
        if (!server.stuck.has(name)) server.replicas.set(name, server.offset);
    }
    const stats = command.join(" ") === "INFO default commandstats" ? server.commandStats : "";
    return Promise.resolve(server.commandStats ? `valkey_version:8.0.0\r\n${info()}\r\n${stats}` : info());
  };
  const info = () =>
    [
      `uptime_in_seconds:${server.uptimeS}`,
      "rejected_connections:7",
      `sync_full:${names.length}`,
      `sync_partial_ok:${server.resyncs}`,
      `connected_slaves:${server.replicas.size}`,
      server.counter + server.refusals,
      `master_repl_offset:${server.offset}`,
      ...[...server.replicas.values()].map(
        (offset, i) => `slave${i}:ip=a,port=1,state=online,offset=${offset},lag=0`,
      ),
    ].join("\r\n");
  const probes = new RefusedProbes({ call }, { addressMoveMs, driftFactor: 0 }, clock, 0);
  const field = (name: string) => Number(new RegExp(`^${name}:(\\d+)`, "m").exec(info())?.[1]);
  const departed = () => field("sync_full") + field("sync_partial_ok") - field("connected_slaves");
  const read = () => probes.noteReading({ departedReplicas: departed(), replicas: server.replicas.size });
  read();
  const attach = (name: string) => {
    server.resyncs++;
    server.replicas.set(name, server.offset);
  };
  const confirm = async (reply: Confirmation = REFUSED, isRefusedHere = true) => {
    const result: Confirmation[] = [];
    const probe = (knocks: boolean) => {
      server.knocks.push(knocks);
      if (isRefusedHere) server.refusals++;
      return Promise.resolve(reply);
    };
    void probes.confirm(probe, server.isDeclared).then((found) => result.push(found));
    await clock.advance(0);
    while (result.length === 0) await clock.advance(100);
    return result[0];
  };
  return { clock, server, probes, read, attach, confirm };
}

test.each([CONFIRMED, { fault: "timed out" }])("the reply %j passes, and costs no command", async (reply) => {
  const { server, confirm } = primary(0, "a");
  expect([await confirm(reply), server.commands]).toEqual([reply, []]);
});

test.each([
  ["errorstat_NOPROTO:count=", "knock"],
  ["errorstat_WRONGPASS:count=", "login"],
  ["errorstat_NOAUTH:count=", "login"],
  ["rejected_connections:", "connection"],
])("a rise of %s confirms the server after a refused %s, and after no other", async (counter, kind) => {
  for (const refusal of ["connection", "login", "knock"] as const) {
    const { server, confirm } = primary(0, "a", "b");
    server.counter = counter;
    expect(await confirm({ ...REFUSED, refusal })).toEqual(refusal === kind ? CONFIRMED : ELSEWHERE);
    expect(new Set(server.commands)).toEqual(new Set(["INFO", "PUBLISH holdfast:wake: "]));
  }
});

test("probes knock from the first refusal until one is accepted", async () => {
  const { server, confirm } = primary(0, "a");
  for (const reply of [CONFIRMED, REFUSED, CONFIRMED, CONFIRMED]) await confirm(reply);
  expect(server.knocks).toEqual([false, false, true, true, false]);
});

test.each(["an earlier", "a later"])(
  "the knock of %s question that is still open confirms nothing",
  async (other) => {
    const { clock, server, probes, confirm } = primary(0);
    await confirm();
    // The slow probe reached this server. The quick one is refused elsewhere, and its question spans the slow one's knock.
    const probeOf = (knockAtMs: number | undefined, endAtMs: number) => () => {
      if (knockAtMs !== undefined) clock.at(knockAtMs, () => server.refusals++);
      return new Promise<Confirmation>((resolve) => clock.at(endAtMs, () => resolve(REFUSED)));
    };
    const start = clock.now();
    const [here, moved] = [probeOf(start + 20, start + 50), probeOf(undefined, start + 30)];
    const first = probes.confirm(other === "an earlier" ? here : moved, false);
    await clock.advance(10);
    const second = probes.confirm(other === "an earlier" ? moved : here, false);
    await clock.advance(100);
    expect([await first, await second, await confirm()]).toEqual([ELSEWHERE, ELSEWHERE, CONFIRMED]);
  },
);

test("a refusal confirms a server that never had a replica", async () => {
  expect(await primary(0).confirm()).toEqual(CONFIRMED);
});

test("after one refusal that the server didn't count, none confirms it until a probe is accepted", async () => {
  const { confirm } = primary(0, "a");
  expect([await confirm(REFUSED, false), await confirm()]).toEqual([ELSEWHERE, ELSEWHERE]);
  expect([await confirm(CONFIRMED), await confirm()]).toEqual([CONFIRMED, CONFIRMED]);
});

test("a refusal confirms nothing while the open session doesn't reply", async () => {
  const { server, confirm } = primary(0, "a");
  server.isDown = true;
  expect(await confirm()).toEqual(ELSEWHERE);
  server.isDown = false;
  expect(await confirm()).toEqual(CONFIRMED);
});

test("a replica that acknowledges nothing new denies the mandate after 1.5 s", async () => {
  const { clock, server, confirm } = primary(0, "a", "b");
  server.stuck.add("b");
  expect([await confirm(), clock.now()]).toEqual([MISSING, 1_500]);
  server.stuck.clear();
  expect(await confirm()).toEqual(CONFIRMED);
});

test("a replica that has left denies the mandate from addressMoveMs after its last acknowledgement", async () => {
  const { clock, server, confirm } = primary(5_000, "a", "b");
  await confirm();
  server.replicas.delete("b");
  clock.skip(5_000);
  expect(await confirm()).toEqual(CONFIRMED);
  clock.skip(1);
  expect(await confirm()).toEqual(MISSING);
});

test("a new replica doesn't stand in for one that has left", async () => {
  const { server, attach, confirm } = primary(0, "a");
  server.replicas.delete("a");
  attach("b");
  expect(await confirm()).toEqual(MISSING);
});

test.each([
  [4_999, MISSING],
  [5_000, CONFIRMED],
])(
  "with a replica that was replaced %i ms before the last accepted probe, the reply is %j",
  async (ms, reply) => {
    const { clock, server, read, attach, confirm } = primary(5_000, "a");
    clock.skip(10_000);
    server.replicas.delete("a");
    read();
    attach("b");
    clock.skip(ms);
    await confirm(CONFIRMED);
    expect(await confirm()).toEqual(reply);
  },
);

test.each([
  [304_999, MISSING],
  [305_000, CONFIRMED],
])("with a replica that left %i ms before the last accepted probe, the reply is %j", async (ms, reply) => {
  const { clock, server, read, confirm } = primary(5_000, "a", "b");
  clock.skip(7);
  server.replicas.delete("b");
  read();
  clock.skip(ms - 1);
  read();
  clock.skip(1);
  await confirm(CONFIRMED);
  expect(await confirm()).toEqual(reply);
});

test("a replica that was added lately is missed too", async () => {
  const { clock, server, read, attach, confirm } = primary(0, "b");
  for (const step of [() => attach("a"), () => server.replicas.delete("a")]) {
    clock.skip(10_000);
    step();
    read();
  }
  await confirm(CONFIRMED);
  expect(await confirm()).toEqual(MISSING);
});

test.each([
  [4_999, MISSING],
  [5_000, CONFIRMED],
])(
  "with a replica that left unseen, and a probe accepted after %i ms, the reply is %j",
  async (ms, reply) => {
    const { clock, server, read, confirm } = primary(5_000);
    server.resyncs = 1;
    read();
    clock.skip(ms);
    await confirm(CONFIRMED);
    expect(await confirm()).toEqual(reply);
  },
);

test.each([
  [5, false, MISSING],
  [6, false, CONFIRMED],
  [0, true, CONFIRMED],
])(
  "for a server that started %i s before the session (declared: %s), the reply is %j",
  async (uptimeS, isDeclared, reply) => {
    const { server, confirm } = primary(5_000, "a");
    Object.assign(server, { uptimeS, isDeclared });
    expect(await confirm()).toEqual(reply);
  },
);

test("a reading without a number of replicas has none", async () => {
  const { probes, confirm } = primary(0);
  probes.noteReading({ departedReplicas: 0 });
  await confirm(CONFIRMED);
  expect(await confirm()).toEqual(CONFIRMED);
});

test("a confirmation waits for replicas that acknowledge a second later", async () => {
  const { clock, server, confirm } = primary(0, "a");
  server.stuck.add("a");
  clock.at(950, () => server.stuck.clear());
  expect([await confirm(), clock.now()]).toEqual([CONFIRMED, 1_100]);
});

test.each([
  ["a dual-channel sync", 1, 2, 1, 3_600, CONFIRMED],
  ["a dual-channel sync and a reconnect", 2, 3, 1, 3_600, MISSING],
  ["a reconnect", 1, 2, 0, 3_600, MISSING],
  ["a dual-channel sync just after a restart", 1, 2, 1, 1, MISSING],
])("Valkey after %s", async (_, resyncs, psyncs, syncs, uptimeS, expected) => {
  const { server, confirm } = primary(5_000, "a");
  const commandStats = `cmdstat_psync:calls=${psyncs},failed_calls=0\r\ncmdstat_sync:calls=${syncs},failed_calls=0`;
  Object.assign(server, { resyncs, commandStats, uptimeS });
  expect(await confirm()).toEqual(expected);
});

test.each([
  [0, "state=online,type=replica", 1],
  [1, "state=online,type=replica", 0],
  [0, "state=online,type=rdb-channel", 0],
  [0, "state=wait_bgsave", 0],
])("with %d failed PSYNC and a replica with %s, %d second channels have ended", (failed, replica, count) => {
  const calls = `cmdstat_psync:calls=2,failed_calls=${failed}\ncmdstat_sync:calls=1`;
  expect(secondChannelsIn(`sync_full:1\nsync_partial_ok:1\nslave0:${replica}\n${calls}`)).toBe(count);
});
