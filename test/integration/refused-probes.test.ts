/** P6 on real servers: after a password rotation, locks go on over the open connection until a replica may have become the primary. */
import { expect, test } from "vitest";

import { createLocker } from "../../src/index.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { replicationOf } from "../../lab/chaos/servers/replica-set.ts";
import type { ServerNode } from "../../lab/chaos/servers/server-node.ts";
import { serversFor } from "../harness/clean-up.ts";
import { failure } from "../harness/failure.ts";
import { afterAllTests } from "../harness/concurrent.ts";

const cleanUp = afterAllTests();
const servers = serversFor(cleanUp);

const counted = async (node: ServerNode, field: string) =>
  Number(new RegExp(`${field}(\\d+)`).exec(String(await node.cli("INFO", "all")))?.[1] ?? 0);

/** A primary that reports all its replicas under one address, as it does behind a sidecar. */
async function behindSidecar(replicas: number) {
  const [primary, ...others] = (await servers(4)).nodes as [ServerNode, ServerNode, ServerNode, ServerNode];
  await primary.cli("CONFIG", "SET", "repl-diskless-sync-delay", 0);
  await primary.cli("ACL", "SETUSER", "app", "on", ">one", "~*", "&*", "+@all");
  const untilOnline = (count: number) =>
    waitFor(async () => ((await replicationOf(primary)).match(/state=online/g) ?? []).length === count, {
      what: `${count} replicas are online`,
    });
  const attach = async (replica: ServerNode) => {
    await replica.cli("CONFIG", "SET", "replica-announce-port", 7777);
    await replica.cli("REPLICAOF", "127.0.0.1", primary.port);
  };
  await Promise.all(others.slice(0, replicas).map(attach));
  await untilOnline(replicas);
  const nodes = [`redis://app:one@127.0.0.1:${primary.port}`];
  const locker = createLocker({ mode: "single", restartGuard: "strict", addressMoveMs: 1_000, nodes });
  cleanUp(() => locker.close({ withinMs: 0 }));
  await locker.init();
  const lock = () => locker.using("k", { waitMs: Infinity }, () => "locked");
  /** Locks until the server has counted so many more of something, each of which takes a probe. */
  const lockThrough = async (field: string, more: number) => {
    const enough = (await counted(primary, field)) + more;
    await waitFor(async () => (await lock()) === "locked" && (await counted(primary, field)) >= enough, {
      what: field,
      pollMs: 200,
    });
  };
  const rotate = async () => {
    await primary.cli("ACL", "SETUSER", "app", "resetpass", ">two");
    await lockThrough("errorstat_WRONGPASS:count=", 5);
  };
  return { primary, others, locker, attach, untilOnline, lock, lockThrough, rotate };
}

test.concurrent.each([
  ["the other stays", 2],
  ["a new one attaches", 1],
] as const)("locks stop when a replica is promoted, although %s", async (_, replicas) => {
  const { others, locker, attach, untilOnline, lock, rotate } = await behindSidecar(replicas);
  await lock();
  await rotate();
  await others[0].cli("REPLICAOF", "NO", "ONE");
  await untilOnline(replicas - 1);
  if (replicas === 1) await attach(others[2]);
  await untilOnline(1);
  const isDenied = async () => {
    await locker.using("k", { waitMs: 0 }, () => {}).catch(() => {});
    return locker.nodes()[0]?.detail.includes("a replica is missing") === true;
  };
  await waitFor(isDenied, { what: "the mandate is denied", pollMs: 200 });
  expect(await failure(locker.acquire("k", { waitMs: 3_000 }))).toMatchObject({ code: "QUORUM_UNREACHABLE" });
});

test.concurrent("locks go on if a replica was replaced before the rotation", async () => {
  const { others, attach, untilOnline, lock, lockThrough, rotate } = await behindSidecar(1);
  await lock();
  await others[0].kill();
  await untilOnline(0);
  await attach(others[1]);
  await untilOnline(1);
  // One probe a second: the next INFO comes within 5 s, and must then be `addressMoveMs` old.
  await lockThrough("cmdstat_auth:calls=", 9);
  await rotate();
  expect(await lock()).toBe("locked");
});
