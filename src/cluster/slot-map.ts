/**
 * Parses CLUSTER SLOTS.
 * Trusted: the kernel relies on this file to give the mandate the primaries' own replies.
 */
import type { OwnedSlots } from "./witnesses.ts";
import type { Address } from "../redis/address/address-map.ts";
import { SLOT_COUNT } from "./slots.ts";

/** `id` is the master's node ID, or its address if the reply has none. */
export type SlotRange = OwnedSlots & Address & { readonly replicas: readonly Address[] };

/** Empty if malformed. A missing host means `asked`, the server that replied; with `?`, the address is in the metadata. */
export function rangesIn(answer: unknown, asked: string): readonly SlotRange[] {
  if (!Array.isArray(answer)) return [];
  const ranges = (answer as unknown[]).map((entry) => rangeIn(entry, asked));
  return ranges.every((range) => range !== undefined) ? ranges : [];
}

function rangeIn(entry: unknown, asked: string): SlotRange | undefined {
  if (!Array.isArray(entry)) return undefined;
  const [first, last, ...servers] = entry as unknown[];
  const [master, ...others] = servers.map((server) => serverIn(server, asked));
  if (!isSlot(first) || !isSlot(last) || master === undefined) return undefined;
  return { first, last, ...master, replicas: others.filter((replica) => replica !== undefined) };
}

function serverIn(entry: unknown, asked: string): (Address & { readonly id: string }) | undefined {
  const [name, port, id, metadata] = Array.isArray(entry) ? (entry as unknown[]) : [];
  if (typeof port !== "number") return undefined;
  const named = name === "?" ? addressIn(metadata) : name;
  const host = typeof named === "string" && named !== "" && named !== "?" ? named : asked;
  return { host, port, id: typeof id === "string" && id !== "" ? id : `${host}:${port}` };
}

/** The metadata are names and values in turn. */
function addressIn(metadata: unknown): unknown {
  const fields: unknown[] = Array.isArray(metadata) ? metadata : [];
  const at = fields.findIndex((field, index) => index % 2 === 0 && field === "ip");
  return at < 0 ? undefined : fields[at + 1];
}

function isSlot(value: unknown): value is number {
  return Number.isInteger(value) && Number(value) >= 0 && Number(value) < SLOT_COUNT;
}
