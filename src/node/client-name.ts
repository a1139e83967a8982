/** Names that identify a client in CLIENT LIST, queues and channels. */
import { CLAIMING } from "./memory/claims.ts";

/** The owner of the test locks of `doctor`, `ok-to-stop`, `serve` and `top`, which guard nothing. */
export const TEST_LOCK_OWNER = "holdfast-cli/doctor";

/** Keeps CLIENT LIST readable; Redis itself has no limit. */
const CLIENT_NAME_LENGTH_MAX = 100;
/** Truncated, since the name is sent with every waiting attempt and stored in queues. */
const WAITER_OWNER = /^.{1,48}/su;

/** CLIENT SETNAME allows only printable ASCII without spaces. */
export function clientName(owner: string): string {
  return `holdfast:${owner}`.replaceAll(/[^!-~]/gu, "_").slice(0, CLIENT_NAME_LENGTH_MAX);
}

/** A key is reserved under this name (J7, Q9), and the suffix tells such a reservation from a lock. */
export function waiterName(owner: string, unique: string): string {
  return `${WAITER_OWNER.exec(owner)?.[0] ?? ""}#${unique}${CLAIMING}`;
}
