/**
 * Since when a name has led to an incarnation (P5). lua/mandate.lua has the same rules.
 * Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file (spec/audit.md).
 */
import { failed } from "../../node/faults.ts";
import { MARKER_KEY } from "../../node/key-names.ts";
import type { Faulted } from "../../node/lock-node.ts";
import { textOf } from "../../node/marker-text.ts";
import { isOutside } from "../../node/format/admission.ts";
import { STATUS } from "../../node/wire/opcodes.ts";
import { type Wire, wireOf } from "../../node/wire/wire.ts";

export interface MandateRecord {
  readonly incarnation: string;
  readonly epoch: number;
  /** By the node's clock. */
  readonly sinceUs: number;
  /** False if the name has led to this incarnation at another epoch, and so perhaps to another server in between. */
  readonly isFirst: boolean;
}

/** No lock may have a name that begins like this (reserved-names.ts). */
export function mandateKey(name: string): string {
  return `${MARKER_KEY}:{mandate}:${name}`;
}

/** The lists of nodes that clients use with a server. fleet/lists/list-record.ts has its content. */
export const LISTS_KEY: string = `${MARKER_KEY}:{lists}`;

export interface RecordRequest {
  readonly incarnation: string;
  readonly epoch: number;
  /** The estimated node time if a quorum of clocks confirms it, and otherwise 0 (G3). */
  readonly tauUs: number;
  readonly clockWindowMs: number;
}

const WRONG_CLOCK = failed(
  "the server records its first mandate only while a quorum of clocks agrees with its own",
);

/** A start in the future means that the clock was set back, and is corrected. */
export function recordMandate(
  old: MandateRecord | undefined,
  { incarnation, epoch, tauUs, clockWindowMs }: RecordRequest,
  nowUs: number,
): MandateRecord | Faulted {
  if (old?.incarnation === incarnation && old.epoch === epoch && old.sinceUs <= nowUs) return old;
  if (isOutside(tauUs, nowUs, clockWindowMs)) return WRONG_CLOCK;
  if (old?.incarnation !== incarnation) return { incarnation, epoch, sinceUs: nowUs, isFirst: true };
  return { incarnation, epoch, sinceUs: nowUs, isFirst: old.isFirst && old.epoch === epoch };
}

export function mandateCall(name: string, request: RecordRequest): Wire {
  const { incarnation, epoch, tauUs, clockWindowMs } = request;
  return wireOf([2, mandateKey(name), MARKER_KEY, incarnation, epoch, tauUs, clockWindowMs * 1_000]);
}

/** The script's reply; undefined if it is malformed. */
export function decodeMandate(reply: unknown): MandateRecord | Faulted | undefined {
  return reply === STATUS.clock ? WRONG_CLOCK : parseMandate(reply);
}

export function mandateText({ incarnation, epoch, sinceUs, isFirst }: MandateRecord): string {
  return [incarnation, epoch, sinceUs, Number(isFirst)].join("|");
}

export function parseMandate(text: unknown): MandateRecord | undefined {
  const [, incarnation, epoch, sinceUs, isFirst] = /^([^|]*)\|(\d+)\|(\d+)\|([01])$/.exec(textOf(text)) ?? [];
  if (incarnation === undefined) return undefined;
  return { incarnation, epoch: Number(epoch), sinceUs: Number(sinceUs), isFirst: isFirst === "1" };
}
