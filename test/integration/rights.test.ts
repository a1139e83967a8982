/** The ACL in docs/operations.md is complete, and a revoked permission makes the client log in again. */
import { readFileSync } from "node:fs";

import { expect, test } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { startRedisCluster } from "../../lab/chaos/servers/redis-cluster.ts";
import type { ServerNode } from "../../lab/chaos/servers/server-node.ts";
import { createLocker, type LockerOptions } from "../../src/index.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { fleetsFor, initialize } from "../harness/fleet.ts";
import { startRewritingProxy } from "../harness/rewriting-proxy.ts";
import { PATIENT } from "../harness/patient.ts";

const cleanUp = afterEachTest();
const servers = fleetsFor(cleanUp);

function lockerOf(options: LockerOptions) {
  const locker = createLocker(options);
  cleanUp(() => locker.close({ withinMs: 0 }));
  return locker;
}

async function oneServer(): Promise<ServerNode> {
  const [node] = (await servers(1)).nodes;
  if (node === undefined) throw new Error("one server was asked for");
  return node;
}

test("the ACL user from operations.md can lock in any database", async () => {
  const page = readFileSync("docs/operations.md", "utf8");
  const [, rights = ""] = /ACL SETUSER holdfast ([^`]+)```/.exec(page) ?? [];
  const node = await oneServer();
  await node.cli("ACL", "SETUSER", "holdfast", ...rights.trim().split(/\s+/));
  const url = node.url.replace("//", "//holdfast:secret@");
  for (const nodes of [[url], [`${url}/3`]])
    expect(await lockerOf({ mode: "single", nodes }).using("k", ({ fence }) => fence)).toBeGreaterThan(0);
});

test.each([
  "NOPERM this user has no permissions to run the 'evalsha' command",
  "ERR The user executing the script can't run this command or subcommand script: 5c1f, on @user_script:4.",
  "ERR The user executing the script can't access at least one of the keys mentioned in the command arguments",
  "ERR ACL failure in script: User lock has no permissions to run the 'set' command script: 5c1f, on @user_script:4.",
  "ERR ACL failure in script: User lock has no permissions to access the 'k' key",
])("logs in again after the ACL error %j", async (message) => {
  const server = await oneServer();
  for (const user of ["old", "new"])
    await server.cli("ACL", "SETUSER", user, "on", ">secret", "~*", "&*", "+@all");
  let isRefusing = false;
  const proxy = await startRewritingProxy(server.url, (command) =>
    isRefusing && /^eval/i.test(command[0] ?? "")
      ? ["EVAL", "return {err = ARGV[1]}", "0", message]
      : command,
  );
  cleanUp(() => proxy.stop());
  const node = {
    host: "127.0.0.1",
    port: Number(new URL(proxy.url).port),
    username: "old",
    password: "secret",
  };
  const locker = lockerOf({ mode: "single", nodes: [node], ...PATIENT });
  await locker.using("k", () => {});
  [node.username, isRefusing] = ["new", true];
  const hasLeft = async () => {
    await locker.acquire("k", { waitMs: 0 }).catch(() => {});
    return !String(await server.cli("CLIENT", "LIST")).includes(" user=old ");
  };
  await waitFor(hasLeft, { what: "the old user has no connection", pollMs: 50 });
});

/** The error before Redis 7.2, and the newer one padded to the same length. */
const OLD_WORDS = "The user executing the script can't run this command or subcommand";
const NEW_WORDS = "ACL failure in script: User old has no permissions to run the 'set'".padEnd(
  OLD_WORDS.length,
);

async function proxied({ url }: ServerNode) {
  const proxy = await startRewritingProxy(url, (command) => command, {
    [OLD_WORDS]: NEW_WORDS.slice(0, OLD_WORDS.length),
  });
  cleanUp(() => proxy.stop());
  return { host: "127.0.0.1", port: Number(new URL(proxy.url).port) };
}

test.each(["single", "cluster"] as const)(
  "in %s mode, reconnects with the new credentials after an ACL error",
  async (mode) => {
    let server: ServerNode;
    if (mode === "single") server = await oneServer();
    else {
      const cluster = await startRedisCluster({ masters: 1, replicas: 0 });
      cleanUp(() => cluster.stop());
      [server] = cluster.nodes as [ServerNode];
    }
    for (const user of ["old", "new"])
      await server.cli("ACL", "SETUSER", user, "on", ">secret", "~*", "&*", "+@all");
    const address = await proxied(server);
    const natMap = { [`127.0.0.1:${server.port}`]: address };
    const node = { ...address, username: "old", password: "secret", natMap };
    const locker = lockerOf({ mode, nodes: [node] });
    await initialize(locker);
    await locker.using("k", () => {});
    node.username = "new";
    await server.cli("ACL", "SETUSER", "old", "-@write");
    await waitFor(async () => (await locker.attempt("k")).outcome === "acquired", {
      what: "the new user has the lock",
      timeoutMs: 60_000,
    });
  },
);
