/** What `tryUsing` adds to `using`, for locks and permits: its arguments, and its result without a lease. */
import type { AcquireCall } from "./call.ts";
import type { AcquireFailure } from "../waiting/failures.ts";
import { OptionRangeError } from "../errors.ts";
import { isObject } from "../options/checks.ts";
import type { Shard } from "./shard.ts";
import { usingArguments } from "./using.ts";

/** Whether the function given to `tryUsing` or `oncePer` ran in this call, and its result. */
export type RunResult<T> = { readonly ran: true; readonly value: T } | { readonly ran: false };

/** Resolves the overloads `tryUsing(body)` and `tryUsing(options, body)`, and refuses what a single try would ignore. */
export function tryUsingArguments<Options, Run>(given: readonly unknown[]): [Options, Run] {
  const [options, body] = usingArguments<Options, Run>(given[0] as Options | Run, given[1] as Run);
  if (isObject(options)) refuseWaiting(options);
  return [options, body];
}

function refuseWaiting({ waitMs = 0, retry }: Readonly<Record<string, unknown>>): void {
  const why = "tryUsing does not wait for a held key; using does";
  if (waitMs !== 0) throw new OptionRangeError("waitMs", `be 0 or omitted (${why})`, waitMs);
  if (retry !== undefined) throw new OptionRangeError("retry", `be omitted (${why})`, retry);
}

/** Skips the body only if a key is held. Rejects if that is unknown. */
export async function skipIfHeld(
  { failures }: Shard,
  failure: AcquireFailure,
  call: AcquireCall,
): Promise<RunResult<never>> {
  const attempt = await failures.attempt(failure, call);
  if (attempt.outcome === "held") return { ran: false };
  throw attempt.error;
}
