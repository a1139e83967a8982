/** Waits for a condition, with a timeout error that names it. */

export interface Patience {
  readonly what: string;
  /** The timeout in ms; default 60 000: on a busy machine a process may need many seconds to start. */
  readonly timeoutMs?: number;
  /** Default 5. */
  readonly pollMs?: number;
  /** Ends the wait with its reason. */
  readonly signal?: AbortSignal;
}

const POLL_MS = 5;

export async function waitFor(isIt: () => boolean | Promise<boolean>, patience: Patience): Promise<void> {
  await waitForValue(async () => (await isIt()) || undefined, patience);
}

export async function waitForValue<T>(find: () => Promise<T | undefined>, patience: Patience): Promise<T> {
  const { what, timeoutMs = 60_000, pollMs = POLL_MS, signal } = patience;
  const deadline = performance.now() + timeoutMs;
  for (;;) {
    signal?.throwIfAborted();
    const found = await find();
    if (found !== undefined) return found;
    if (performance.now() > deadline)
      throw new Error(`timed out after ${timeoutMs} ms waiting until ${what}`);
    await sleep(pollMs);
  }
}

export function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

/** The result of the work, or undefined if the work takes longer. Leaves no timer behind. */
export async function within<T>(work: Promise<T>, ms: number): Promise<T | undefined> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<undefined>((resolve) => {
    timer = setTimeout(() => resolve(undefined), ms);
  });
  try {
    return await Promise.race([work, late]);
  } finally {
    clearTimeout(timer);
  }
}
