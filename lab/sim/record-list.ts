/** N11: the list of a simulated node's records, as record-list.lua, spent.lua and forget.lua keep it. */
import type { NodeState } from "../../src/node/memory/node-state.ts";
import { DUE_KEYS_MAX, type SpentRequest } from "../../src/node/wire/upkeep-codec.ts";

export class RecordList {
  readonly #times = new Map<string, number>();

  get size(): number {
    return this.#times.size;
  }

  add(keys: readonly string[], atUs: number): void {
    for (const key of keys) this.#times.set(key, atUs);
  }

  /** The reply of SPENT. */
  takeDue({ tauUs, keysMax, keptUs, keptIfShortUs }: SpentRequest, nodeUs: number): unknown {
    const nowUs = Math.min(nodeUs, tauUs);
    const isShort = this.size > keysMax;
    const due = [...this.#times]
      .filter(([, atUs]) => atUs < nowUs - (isShort ? keptIfShortUs : keptUs))
      .sort(([, one], [, other]) => one - other)
      .slice(0, Math.min(DUE_KEYS_MAX, isShort ? this.size - keysMax : Infinity));
    const keys = due.map(([key]) => key);
    this.add(keys, nowUs);
    return [Number(isShort), due.at(-1)?.[1] ?? 0, keys];
  }

  /** After FORGET, which could raise the floor to `floor`. */
  update(keys: readonly string[], floor: number, node: NodeState, nowUs: number): void {
    for (const key of keys) {
      const { fence, neededFloor } = node.recordOf(key, nowUs);
      if (fence === 0) this.#times.delete(key);
      else if (neededFloor > floor && neededFloor < Infinity)
        this.add([key], Math.min(neededFloor, nowUs + Math.abs(nowUs - fence)));
    }
  }
}
