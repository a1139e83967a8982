/** Names that identify a client in CLIENT LIST, queues and channels. */
import { KEEPABLE } from "./waiting-lines.ts";

/** Redis has no limit of its own; this one keeps a list of clients readable. */
const CLIENT_NAME_LENGTH_MAX = 100;
/** At most 48 whole characters of the owner: waiter ids travel with every waiting attempt, and a line has up to a thousand of them. */
const WAITER_OWNER = /^.{1,48}/su;

/** `holdfast:<owner>` as CLIENT SETNAME allows it: printable ASCII without blanks; every other character becomes `_`. */
export function clientName(owner: string): string {
  return `holdfast:${owner}`.replaceAll(/[^!-~]/gu, "_").slice(0, CLIENT_NAME_LENGTH_MAX);
}

/** `<owner>#<unique>+`: the unique part distinguishes waiters of one owner. */
export function waiterName(owner: string, unique: string): string {
  return `${WAITER_OWNER.exec(owner)?.[0] ?? ""}#${unique}${KEEPABLE}`;
}
