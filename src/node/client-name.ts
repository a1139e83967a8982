/** Names that identify a client in CLIENT LIST, queues and channels. */
import { CLAIMING } from "./format/claims.ts";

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

/** A waiting call whose owner is not the one in its locker's waiter name. */
export interface WaiterLabel {
  readonly waiter: string;
  readonly owner: string;
  readonly nodeKeys: readonly string[];
}

/**
 * A queue stores only the locker's name. So such a call subscribes to one more notice channel, on which nothing is sent: its name tells
 * `list` who waits, and ends with the process. `serial` keeps equal calls apart.
 */
export function labelText({ waiter, owner, nodeKeys }: WaiterLabel, serial: number): string {
  return JSON.stringify([serial, waiter, owner, ...nodeKeys]);
}

/** Undefined for a waiter's name, and for any other text that a client may subscribe to. */
export function parseLabel(text: string): WaiterLabel | undefined {
  try {
    const [, waiter, owner, ...nodeKeys] = (JSON.parse(text) as unknown[]).map(String);
    return waiter === undefined || owner === undefined ? undefined : { waiter, owner, nodeKeys };
  } catch {
    return undefined;
  }
}
