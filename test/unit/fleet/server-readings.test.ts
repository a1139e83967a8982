/** Callers share a reading, and get none from a session that has ended. */
import { expect, test } from "vitest";

import { VirtualClock } from "../../../lab/sim/virtual-clock.ts";
import { ServerReadings } from "../../../src/fleet/guard/server-readings.ts";
import { markerText } from "../../../src/node/marker-text.ts";
import type { Query } from "../../../src/redis/reader.ts";
import { infoOf } from "../support/guarded-nodes.ts";
import { markerOf } from "../support/markers.ts";

const MGET = "MGET marker marker:{seal}";
const MARKER = markerOf("run:id", 0);
const KNOWN = infoOf({ marker: MARKER });
const [FULL, SHORT] = [
  ["INFO", "TIME", MGET],
  ["TIME", MGET],
];

/** A server that replies when the test calls `reply`. */
function setUp(serverMode: "standalone" | "cluster" = "standalone") {
  const clock = new VirtualClock(0);
  const server = { marker: markerText(MARKER) as string | null, refuses: false, asked: [] as string[] };
  const open: (() => void)[] = [];
  const call = (...command: (string | number)[]) =>
    new Promise((resolve, reject) => {
      server.asked.push(command.join(" "));
      const replies = { INFO: "redis_mode:standalone", TIME: ["1", "0"], MGET: [server.marker] };
      const isRefused = () => server.refuses && command[0] !== "INFO";
      open.push(() =>
        isRefused() ? reject(new Error("NOPERM")) : resolve(Reflect.get(replies, command[0] ?? "")),
      );
    });
  const connection = { session: 1, isReady: true, read: <T>({ ask }: Query<T>) => ask({ call }) };
  const heard: string[] = [];
  const readings = new ServerReadings(connection, { markerKey: "marker", serverMode }, clock, {
    read: () => heard.push("read"),
    markerRead: () => heard.push("marker read"),
    refused: () => heard.push("refused"),
  });
  const reply = async () => {
    for (const each of open.splice(0)) each();
    await clock.advance(0);
  };
  return { server, connection, heard, readings, reply };
}

test("callers share the reading under way, and resume when it has been judged", async () => {
  const { server, heard, readings, reply } = setUp();
  for (const caller of ["first", "second"]) void readings.refresh().then(() => heard.push(caller));
  void readings.refreshMarker(KNOWN);
  expect([readings.isUnderWay, server.asked]).toEqual([true, FULL]);
  await reply();
  expect([readings.isUnderWay, heard]).toEqual([false, ["read", "first", "second"]]);
});

test("a caller that needs a newer reading gets one beside the old, but no third", async () => {
  const { server, heard, readings, reply } = setUp();
  for (const since of [0, 0, 1, 1]) void readings.refresh(undefined, since);
  expect(server.asked).toEqual([...FULL, ...FULL]);
  await reply();
  expect([readings.isUnderWay, heard]).toEqual([false, ["read", "read"]]);
});

test("nothing is asked without a session", async () => {
  const { server, connection, readings } = setUp();
  connection.isReady = false;
  void readings.refresh();
  void readings.refreshMarker(KNOWN);
  expect(server.asked).toEqual([]);
});

test.each(["refresh", "refreshMarker"] as const)(
  "%s drops a reply from an earlier session",
  async (method) => {
    const { connection, heard, readings, reply } = setUp();
    void (method === "refresh" ? readings.refresh() : readings.refreshMarker(KNOWN));
    connection.session++;
    await reply();
    expect([readings.isUnderWay, heard]).toEqual([false, []]);
  },
);

test.each([
  ["standalone", "refused"],
  ["cluster", "read"],
] as const)(
  "for a client in %s mode, a standalone server that refuses a query counts as %s",
  async (mode, event) => {
    const { server, heard, readings, reply } = setUp(mode);
    server.refuses = true;
    void readings.refresh();
    await reply();
    expect(heard).toEqual([event]);
  },
);

test.each([
  ["is unchanged", {}, SHORT, ["marker read"]],
  ["is gone", { marker: null }, [...SHORT, ...FULL], ["read"]],
  ["can't be read", { refuses: true }, SHORT, []],
])("if the marker %s (%j), a check of it asks %j", async (_, change, asked, events) => {
  const { server, heard, readings, reply } = setUp();
  Object.assign(server, change);
  void readings.refreshMarker(KNOWN);
  await reply();
  await reply();
  expect([server.asked, heard]).toEqual([asked, events]);
});

test("a reading that ends leaves a later one under way", async () => {
  const { readings, reply } = setUp();
  const first = Promise.resolve(KNOWN);
  void readings.refresh(first);
  void readings.refresh(undefined, Infinity);
  await first;
  expect(readings.isUnderWay).toBe(true);
  await reply();
  expect(readings.isUnderWay).toBe(false);
});
