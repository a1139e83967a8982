/** Each library at its best for a service that must keep working: holdfast as its manual recommends, the others tuned. */
import type { Greeting } from "../adapters/messages.ts";
import type { Acquire } from "./bindings.ts";
import { DESCRIPTIONS, type Library, type LibraryName, openLibrary } from "./libraries.ts";
import { sleep, within } from "../machine/wait-for.ts";
import { type HoldfastSettings, openHoldfast } from "../operations/holdfast.ts";
import { TTL_MS, WAIT_MS } from "../operations/times.ts";
import { PASSWORD, RESTRICTED_USER, UNRESTRICTED_USER } from "../servers/users.ts";

export interface LoadSettings {
  /** In place of holdfast's defaults. The other libraries take the TTL from it. */
  readonly locker?: HoldfastSettings;
  /** The servers will stall for less than this and come back, so the other libraries get no shorter timeout. */
  readonly hiccupMs?: number;
}

const RETRY_MS = 20;

/** Beside the failover settings of every comparison: ioredis keeps its commands until it has reconnected, and tries that often. */
const PATIENT_CLIENT = {
  maxRetriesPerRequest: null,
  retryStrategy: () => 100,
  sentinelRetryStrategy: () => 100,
} as const;

/** In a quorum, a server that is down or silent must fail its command soon, or a library that awaits all replies hangs. The timeout is holdfast's. */
const IMPATIENT_CLIENT = {
  enableOfflineQueue: false,
  maxRetriesPerRequest: 0,
  commandTimeout: 250,
  retryStrategy: () => 100,
} as const;

export async function openForOperations(
  name: LibraryName,
  { servers, sentinel }: Greeting,
  { locker = {}, hiccupMs }: LoadSettings,
): Promise<Library> {
  const isHoldfast = name.startsWith("holdfast");
  const [username, password] = [isHoldfast ? RESTRICTED_USER : UNRESTRICTED_USER, PASSWORD];
  const login = { username, password, sentinelUsername: username, sentinelPassword: password };
  const urls = servers.map((url) => url.replace("//", `//${username}:${password}@`));
  const set = sentinel && { ...sentinel, ...login };
  if (isHoldfast)
    return openHoldfast(set ? [set] : urls, {
      restartGuard: name === "holdfast" ? "strict" : "trust",
      ...locker,
    });
  const tuning = { retryMs: RETRY_MS, ttlMs: locker.ttlMs ?? TTL_MS };
  const library = await openLibrary(name, urls, { ...clientsFor(urls, set, hiccupMs), tuning });
  const acquire = withRetries(library.acquire);
  return { ...library, acquire: DESCRIPTIONS[name].can.includes("keep") ? acquire : withExtension(acquire) };
}

function clientsFor(urls: readonly string[], sentinel: Greeting["sentinel"], hiccupMs: number | undefined) {
  if (sentinel === undefined && urls.length > 1)
    return { client: { ...IMPATIENT_CLIENT, commandTimeout: hiccupMs ?? IMPATIENT_CLIENT.commandTimeout } };
  // The settings for a failover drop a silent connection and send its commands again, which only harms if the server stays.
  const staysPut = sentinel === undefined && hiccupMs !== undefined;
  return { client: PATIENT_CLIENT, failover: staysPut ? undefined : { sentinel } };
}

/** redlock counts a lock's validity from its first try, so it does better with many short calls than with one long one. */
function withRetries(acquire: Acquire): Acquire {
  return async (terms) => {
    for (const end = performance.now() + (terms.waitMs ?? WAIT_MS); ; await sleep(RETRY_MS)) {
      try {
        return await acquire(terms);
      } catch (error) {
        if (performance.now() >= end) throw error;
      }
    }
  };
}

/** redlock 4 extends nothing by itself. This is its careful caller, who stops when an extension fails or the validity ends first. */
function withExtension(acquire: Acquire): Acquire {
  return async (terms) => {
    const held = await acquire({ ...terms, automatic: false });
    if (!terms.automatic) return held;
    let isReleased = false;
    const leftMs = () => Math.max(0, held.remainingMs?.() ?? 0);
    const isExtended = async () =>
      !isReleased &&
      held.extend?.(terms.ttlMs).then(
        () => true,
        () => false,
      );
    const keep = async (): Promise<void> => {
      do await sleep(leftMs() / 3);
      while (await within(isExtended(), leftMs()));
      if (!isReleased) terms.lost?.();
    };
    void keep();
    return {
      release() {
        isReleased = true;
        return held.release();
      },
    };
  };
}
