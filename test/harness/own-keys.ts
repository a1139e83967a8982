/** Finds the names under which the library keeps its own data, by using it. */
import { createLocker } from "../../src/index.ts";
import { startFleet } from "./fleet.ts";
import { untilWaitedFor } from "./modes.ts";
import { PATIENT } from "./patient.ts";
import { keysOn } from "./server-facts.ts";

let names: Promise<string[]> | undefined;

/** What a server has besides the locks' keys while it has locks, readers, waiters and a finished job. Never empty. */
export function ownKeyNames(): Promise<string[]> {
  return (names ??= findNames());
}

async function findNames(): Promise<string[]> {
  await using fleet = await startFleet(1);
  const options = { mode: "single", nodes: fleet.urls, ...PATIENT, waitMs: Infinity } as const;
  const [holder, waiter] = [createLocker(options), createLocker(options)];
  try {
    const keys = ["x", "{x}", "{x}:a"];
    for (const key of keys) {
      const lease = await holder.acquire(key);
      waiter.acquire(key).catch(() => {});
      await untilWaitedFor(lease);
    }
    await holder.acquire("read", { shared: true });
    await holder.oncePer("day", "job", () => {});
    const found = await keysOn(fleet.nodes[0]!, [...keys, "read", "job"]);
    if (found.length === 0) throw new Error("the server has no key besides the locks");
    return found;
  } finally {
    await Promise.all([waiter, holder].map((locker) => locker.close({ withinMs: 0 })));
  }
}

/** Splits a name after its first colon, or else after its first character. */
export function prefixAndKeyOf(name: string): [prefix: string, key: string] {
  const at = Math.max(1, name.indexOf(":") + 1);
  return [name.slice(0, at), name.slice(at)];
}
