/** The entry points of the package, and the members of its classes. */
import { readFileSync } from "node:fs";
import { join } from "node:path";

import type { Build } from "./builds.ts";
import type { Said } from "./differences.ts";

/** `root`: the folder with the package.json of the build. */
export function packageOf(root: string): Said {
  const manifest = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as Readonly<
    Record<string, unknown>
  >;
  const { name, type, engines, main, types, exports, typesVersions, bin } = manifest;
  // Ranges may widen, and ioredis has become a dependency. test/projects tries other versions.
  const peers = named(
    Object.keys(manifest["peerDependencies"] as object).filter((peer) => peer !== "ioredis"),
  );
  return { "package.json": { name, type, engines, main, types, exports, typesVersions, bin, peers } };
}

export async function classes(build: Build): Promise<Said> {
  const { index, "redlock/index": redlock, "testing/index": testing } = build;
  const locker = testing.createTestLocker({ owner: "me" });
  const stranger = await locker.hold("a");
  locker.refuseNext("unreachable");
  const refused = (await locker.attempt("b")).outcome;
  const lease = await locker.acquire("b");
  await locker.lose("b");
  const said = {
    "owner of createTestLocker().hold()": stranger.owner,
    "attempt after refuseNext()": refused,
    "lease after lose()": lease.signal.aborted,
    "members of a locker": membersOf(locker),
    "members of a lease": membersOf(lease, INTERNAL),
    "members of a semaphore": membersOf(locker.semaphore("s", { permits: 1 })),
    "members of a named lock": membersOf(locker.lock("n")),
    "members of a workspace": membersOf(locker.workspace("w")),
  };
  await locker.close({ withinMs: 0 });
  const statics = Object.getOwnPropertyNames(redlock.Redlock).filter((name) => name !== "length");
  return {
    ...said,
    "exports of holdfast": named(Object.keys(index)),
    "exports of holdfast/redlock": named(Object.keys(redlock)),
    "static members of Redlock": named(statics),
    "members of Redlock": named(Object.getOwnPropertyNames(redlock.Redlock.prototype)),
    "members of a lock of Redlock": named(Object.getOwnPropertyNames(redlock.Lock.prototype)),
    "delays of fixedRetry(20)": index.fixedRetry(20)({ failures: 1, why: "held", chance: 0.5 }),
    "delays of exponentialRetry()": [1, 2, 3, 9].map((failures) =>
      index.exponentialRetry()({ failures, why: "held", chance: 0.5 }),
    ),
  };
}

/** Members of a lease that its declaration does not have: no typed program can use them. */
const INTERNAL = new Set(
  (
    "discard answers acquiredAt extensions noteWaiter noteWaiters isLate isUnused isOver loss lossOfWork isOf nodeKeys held " +
    "sharedAmong enter leave vacated close settle endedAt hasToStay isOpen refuseEnded lossSinceGrant lock lose"
  ).split(" "),
);

function membersOf(value: object, internal: ReadonlySet<string> = new Set()): Said {
  const names = [];
  for (
    let each: unknown = value;
    each !== Object.prototype && each !== null;
    each = Object.getPrototypeOf(each)
  )
    names.push(...Object.getOwnPropertyNames(each));
  return named(names.filter((name) => !internal.has(name)));
}

function named(names: readonly string[]): Said {
  return Object.fromEntries(names.map((name) => [name, true]));
}
