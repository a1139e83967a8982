/**
 * The votes of a node that has failed, or was not asked.
 * Trusted: the kernel relies on this file to tell a refused request from one that may have run, since only the first lets `init`
 * repeat a declaration (spec/audit.md).
 */
import type { Faulted } from "../node/lock-node.ts";
import { ConnectionEndedError, NotServedError } from "../redis/connection.ts";
import { hasRemedy, withRemedy } from "../redis/remedies.ts";
import { otherTrouble, provesNoWrite, type Trouble, troubleOf } from "../redis/trouble.ts";

export function faultOf(error: unknown, trouble: Trouble = troubleOf(error)): Faulted {
  if (error instanceof ConnectionEndedError)
    return { kind: "faulted", reason: "unreachable", ...trouble, sent: true };
  return error instanceof NotServedError ? unsent("unreachable", error.message) : errorReply(trouble);
}

/** Whether a declaration may have run in spite of this fault (G4). */
export function mayHaveRun({ sent, cause }: Faulted): boolean {
  return sent && !provesNoWrite(cause);
}

export function oddReply(answer: unknown): Faulted {
  const type = Array.isArray(answer) ? "array" : typeof answer;
  return errorReply(otherTrouble(`unexpected reply of type ${type}`));
}

export function unsent(
  reason: Faulted["reason"],
  detail: string,
  { cause, needsOperator }: Pick<Faulted, "cause"> & { readonly needsOperator?: boolean } = {},
): Faulted {
  return { kind: "faulted", reason, detail, cause, sent: false, ...(needsOperator && { isLasting: true }) };
}

/** An error may come from a proxy, so it does not prove that the server did nothing. */
function errorReply(trouble: Trouble): Faulted {
  const [{ cause }, detail] = [trouble, withRemedy(trouble)];
  const fault = { kind: "faulted", reason: "error", cause, detail, sent: true } as const;
  return hasRemedy(cause) ? { ...fault, isLasting: true } : fault;
}
