/** Parses CLUSTER INFO and CLUSTER SLOTS. */
import type { Address } from "../redis/other-address.ts";
import { SLOT_COUNT } from "./slots.ts";

export interface ClusterView {
  /** The number of the last election or other change of the slots that the server knows of. */
  readonly epoch: number;
  /** The number of the change that gave the server its own slots. */
  readonly ownEpoch: number;
  readonly isOk: boolean;
}

/** Some services report no epochs, which only a guard needs. */
export function viewIn(answer: unknown, needsEpochs: boolean): ClusterView | undefined {
  const text = typeof answer === "string" ? answer : "";
  const number = (name: string) => Number(new RegExp(`^${name}:(\\d+)`, "m").exec(text)?.[1] ?? NaN);
  const [epoch, ownEpoch] = [number("cluster_current_epoch"), number("cluster_my_epoch")];
  const isOk = /^cluster_state:ok/m.test(text);
  if (Number.isSafeInteger(epoch)) return { epoch, ownEpoch, isOk };
  return isOk && !needsEpochs ? { epoch: 0, ownEpoch: 0, isOk } : undefined;
}

export interface SlotRange extends Address {
  readonly first: number;
  readonly last: number;
}

/** Empty if malformed. A missing host means `asked`, the server that replied; with `?`, the address is in the metadata. */
export function rangesIn(answer: unknown, asked: string): readonly SlotRange[] {
  if (!Array.isArray(answer)) return [];
  const ranges = (answer as unknown[]).map((entry) => rangeIn(entry, asked));
  return ranges.every((range) => range !== undefined) ? ranges : [];
}

function rangeIn(entry: unknown, asked: string): SlotRange | undefined {
  if (!Array.isArray(entry)) return undefined;
  const [first, last, master] = entry as unknown[];
  const [name, port, , metadata] = Array.isArray(master) ? (master as unknown[]) : [];
  if (!isSlot(first) || !isSlot(last) || typeof port !== "number") return undefined;
  const host = name === "?" ? addressIn(metadata) : name;
  const isKnown = typeof host === "string" && host !== "" && host !== "?";
  return { first, last, host: isKnown ? host : asked, port };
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
