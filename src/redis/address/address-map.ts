/**
 * Translates an address that a cluster or a Sentinel announces into one that this client can reach.
 * Trusted: the kernel relies on this file to lead to the server and database that the user named, with the client's key prefix.
 */
import { callGuarded, warn } from "../../support/callbacks.ts";
import { messageOf } from "../../support/text.ts";
import type { Address } from "../connection.ts";

export type { Address };

/** `map`: the option of a client that translates addresses, an object by address or a function. */
export function mapped(named: Address, map: unknown, option: string): Address {
  const name = `${named.host}:${named.port}`;
  // If the function fails, the untranslated address is dialled.
  const hasFailed = (error: unknown): void =>
    warn(`the function ${option} given to holdfast failed: ${messageOf(error)}`, "HOLDFAST_ADDRESS");
  const found: unknown =
    typeof map === "function"
      ? callGuarded(() => map(name) as unknown, hasFailed)
      : (map as Record<string, unknown> | undefined)?.[name];
  return (found as Address | undefined) ?? named;
}
