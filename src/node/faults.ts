import type { Faulted } from "./lock-node.ts";

/** The node may have executed the request, or may still do so. */
export function timedOut(timeoutMs: number): Faulted {
  const detail = `no answer within ${Math.round(timeoutMs)} ms`;
  return { kind: "faulted", reason: "timeout", detail, sent: true };
}

export function notAsked(reason: "excluded" | "backlog", detail: string): Faulted {
  return { kind: "faulted", reason, detail, sent: false };
}

/** The reply was an error, or malformed. */
export function failed(detail: string): Faulted {
  return { kind: "faulted", reason: "error", detail, sent: true };
}
