/** Imitates the requests of a web server: each has its own async context, which must be collectable afterwards. */
import { AsyncLocalStorage } from "node:async_hooks";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";

export interface Request {
  readonly name: string;
}

const storage = new AsyncLocalStorage<Request>();

/** The name of the request around the current code. */
export function currentRequest(): string | undefined {
  return storage.getStore()?.name;
}

/** Returns a weak reference to the request. */
export async function inRequest(name: string, work: () => Promise<unknown>): Promise<WeakRef<Request>> {
  const request = { name };
  await storage.run(request, work);
  return new WeakRef(request);
}

/** Resolves once the request has been garbage-collected. */
export async function untilCollected(request: WeakRef<Request>): Promise<void> {
  setFlagsFromString("--expose_gc");
  const collect = runInNewContext("gc") as () => void;
  const isGone = (): boolean => {
    collect();
    return request.deref() === undefined;
  };
  await waitFor(isGone, { what: "the request is forgotten", timeoutMs: 20_000 });
}
