import { expect, test } from "vitest";

import { VirtualClock } from "../../../lab/sim/virtual-clock.ts";
import { isUnchanged, readServerInfo } from "../../../src/fleet/guard/server-info.ts";
import { ServerMemory } from "../../../src/fleet/server-memory.ts";
import type { Reader } from "../../../src/redis/reader.ts";

/** A server whose INFO has these space-separated lines. */
const serverWith = (info: string): Reader => ({
  read: ({ ask }) => ask({ call: () => Promise.resolve(info.replaceAll(" ", "\r\n")) }),
});
const read = (info: string) => readServerInfo(serverWith(info), new VirtualClock(), "marker");

async function after(info: string, memory = new ServerMemory()): Promise<ServerMemory> {
  memory.noteReading(await read(info));
  return memory;
}

test.each([
  [0, 16e6],
  [256e6, 16e6],
  [8e6, 2e6],
])("with maxmemory %i, records may take %i bytes", async (limit, bytes) => {
  expect((await after(`maxmemory:${limit}`)).budget).toBe(bytes);
});

test.each([
  ["maxmemory:1 used_memory:2", true],
  ["maxmemory:1 used_memory:1", false],
  ["maxmemory:1 used_memory:2 mem_not_counted_for_evict:1", false],
  ["maxmemory:0 used_memory:2", false],
])("a server with %s is full: %s", async (info, isFull) => {
  expect((await after(info)).isFull).toBe(isFull);
  expect(await isUnchanged(serverWith(info), await read(info), 0)).toBe(!isFull);
});

test("a server that hovers at its limit stays full", async () => {
  const memory = await after("maxmemory:8000000 used_memory:8000001");
  expect((await after("maxmemory:8000000 used_memory:7980000", memory)).isFull).toBe(true);
  expect((await after("maxmemory:8000000 used_memory:7000000", memory)).isFull).toBe(false);
});

test.each(["used_memory:9", "maxmemory:1", "maxmemory:1 used_memory:9 maxmemory_policy:volatile-lru"])(
  "a server with only %s is full until it has refused nothing between two readings",
  async (info) => {
    const memory = await after(info);
    expect(memory.isFull).toBe(false);
    memory.noteAcquire(true);
    expect((await after(info, memory)).isFull).toBe(true);
    expect((await after(info, memory)).isFull).toBe(false);
  },
);

test("only databases with expiring keys share the budget", async () => {
  const keyspace = "db0:keys=5,expires=1 db1:keys=5,expires=0 db7:keys=50,expires=40";
  expect((await after(keyspace)).databases).toBe(2);
  expect((await after("role:master")).databases).toBe(1);
});
