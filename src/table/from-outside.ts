/** What `holdfast chaos` needs to know of commands and stored keys, where it has a connection or a proxy, but no locker. */
import { withoutBridge } from "../upgrade/script.ts";
import { TABLE } from "./names.ts";

/** Sends one command to a server. */
export type Send = (command: string, ...args: string[]) => Promise<unknown>;

export interface LockRequest {
  /** With their prefix. */
  readonly keys: readonly string[];
  /** Empty if it only reads or tidies up. */
  readonly steps: readonly ("acquire" | "extend" | "release")[];
}

/** Undefined unless holdfast has sent this command about locks. */
export function lockRequestIn([name = "", , count, table, ...words]: readonly string[]):
  LockRequest | undefined {
  const [keys, args] = withoutBridge(words.slice(0, Number(count) - 1), words.slice(Number(count) - 1));
  if (!/^eval/i.test(name) || table?.startsWith(TABLE) !== true || keys.length === 0) return undefined;
  const [operation, , , , terms = ""] = args;
  if (operation === "take") return { keys, steps: [terms.startsWith("lock ") ? "acquire" : "extend"] };
  return { keys, steps: operation === "give" || operation === "revoke" ? ["release"] : [] };
}

/** The holder of a key on one server, of whichever library. */
export async function holderOn(send: Send, key: string): Promise<string | undefined> {
  const [value] = (await send("MGET", key)) as [string | null];
  return value ?? undefined;
}
