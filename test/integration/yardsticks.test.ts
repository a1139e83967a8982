/** Fault injection and lock inspection for etcd and ZooKeeper, tested against stubs. */
import { once } from "node:events";
import { createServer as createHttpServer } from "node:http";
import { type AddressInfo, createServer, type Server as Listener } from "node:net";
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { afterEach, expect, test } from "vitest";

import { freePort } from "../../src/lab/chaos/machine/ports.ts";
import { ETCD } from "../../benchmarks/chaos/servers/etcd.ts";
import { NotRun } from "../../src/lab/chaos/run/world.ts";
import { Member, type MemberPlan } from "../../benchmarks/chaos/servers/member.ts";
import { ZOOKEEPER } from "../../benchmarks/chaos/servers/zookeeper.ts";

const open: (() => unknown)[] = [];
afterEach(async () => {
  for (const close of open.splice(0)) await close();
});

const LISTEN = "require('node:net').createServer().listen(process.argv[1], '127.0.0.1')";

async function memberOf(plan: Partial<MemberPlan> = {}): Promise<Member> {
  const port = plan.port ?? (await freePort());
  const prepare = (): string[] => [process.execPath, "-e", LISTEN, String(port)];
  const member = new Member({ system: "a cluster", port, prepare, ...plan });
  open.push(() => member.dispose());
  return member;
}

test("an etcd or ZooKeeper member keeps its data on restart(), and loses it on restartEmpty()", async () => {
  const member = await memberOf();
  await member.start();
  const [first, file] = [member.pid, join(member.dataFolder, "data")];
  writeFileSync(file, "");
  await member.restart();
  expect(existsSync(file)).toBe(true);
  await member.restartEmpty();
  expect(existsSync(file)).toBe(false);
  expect(member.state).toBe("up");
  expect(member.pid).not.toBe(first);
  await member.kill();
  expect(member.state).toBe("dead");
});

test("a fault that an etcd or ZooKeeper member doesn't support is skipped with the reason, and its data stays", async () => {
  const member = await memberOf({ needsItsData: "it must be added as a new one" });
  const file = join(member.dataFolder, "data");
  writeFileSync(file, "");
  await expect(member.restartEmpty()).rejects.toThrow(new NotRun("it must be added as a new one"));
  expect(existsSync(file)).toBe(true);
  await expect(member.cli()).rejects.toThrow("the fault needs the commands of Redis, and this is a cluster");
});

test("reports the output of an etcd or ZooKeeper member that exits at startup", async () => {
  const member = await memberOf({ prepare: () => [process.execPath, "-e", "console.log('no such option')"] });
  await expect(member.start()).rejects.toThrow("a cluster ended at once:\nno such option");
});

async function listening(server: Listener): Promise<Member> {
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  open.push(() => server.close());
  return memberOf({ port: (server.address() as AddressInfo).port });
}

/** ZooKeeper 3.9's reply to "dump": one sequential znode per contender. */
const DUMP = `ephemeral nodes dump:
Sessions with Ephemerals (2):
0x100000a:
\t/compared/_c_6a0f7a4e-3f4d-4a9c-8d49-0f0b5f0a1c11-lock-0000000012
0x100000b:
\t/compared/_c_0b1d9c33-91d5-4b1e-9a64-8f1d7f3c2a22-lock-0000000011
\t/other/_c_0b1d9c33-91d5-4b1e-9a64-8f1d7f3c2a22-lock-0000000003
Connections dump:
`;

test("the ZooKeeper inspector reports the lowest sequence number as holder, and ignores a silent server", async () => {
  const node = await listening(createServer((socket) => socket.once("data", () => socket.end(DUMP))));
  const inspector = ZOOKEEPER.inspect([node, await memberOf()], "compared");
  // The inspector may time out on a busy machine.
  await expect.poll(() => inspector.holders(), { timeout: 60_000 }).toEqual(["0000000011"]);
});

test("the etcd inspector reports the oldest key as holder, using a local read on each server", async () => {
  const questions: unknown[] = [];
  const server = createHttpServer((request, response) => {
    request.on("data", (chunk) => questions.push(JSON.parse(String(chunk))));
    request.on("end", () => response.end(JSON.stringify({ kvs: [{ key: "Zmlyc3Q=" }] })));
  });
  const inspector = ETCD.inspect([await listening(server), await memberOf()], "compared");
  // The inspector may time out on a busy machine.
  await expect.poll(() => inspector.holders(), { timeout: 60_000 }).toEqual(["Zmlyc3Q="]);
  const range = { key: btoa("compared/"), range_end: btoa("compared0") };
  const oldest = { sort_order: "ASCEND", sort_target: "CREATE", limit: 1 };
  expect(questions[0]).toEqual({ ...range, ...oldest, serializable: true });
});
