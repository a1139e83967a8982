import type { Cause } from "../support/cause.ts";

/** Adds the cause so that JSON, logs and copies leave it out: users get these objects, and causes are no part of the API. */
export function withCause<Shown extends object>(shown: Shown, cause: Cause | undefined): Shown {
  return cause === undefined ? shown : Object.defineProperty(shown, "cause", { value: cause });
}
