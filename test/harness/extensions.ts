/** Observes the extensions of a lock that another process holds. */
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import type { Locker } from "../../src/index.ts";

/** Resolves once the lock's remaining time has risen this often, which only an extension does. */
export async function untilExtended(observer: Locker, key: string, times = 1): Promise<void> {
  let [lastMs, rises] = [Infinity, 0];
  const hasRisen = async () => {
    const { state, remainingMs } = await observer.inspect(key);
    if (state !== "held") return false;
    if (remainingMs > lastMs) rises++;
    lastMs = remainingMs;
    return rises >= times;
  };
  await waitFor(hasRisen, { what: `${times} extensions of ${key}` });
}
