/** N11: the list of a simulated node's records, as record-list.lua, spent.lua and forget.lua keep it. */
import type { NodeState } from "../../src/node/memory/node-state.ts";
import {
  DUE_KEYS_MAX,
  ENTRY_NAMES_MAX,
  ESCAPED_BAR,
  type ForgetCall,
  NAME_SEPARATOR,
  type SpentRequest,
} from "../../src/node/wire/upkeep-codec.ts";

const entryOf = (keys: readonly string[]) =>
  keys.map((key) => key.replaceAll("|", ESCAPED_BAR)).join(NAME_SEPARATOR);
const wholeMs = (us: number) => us - (us % 1_000);
const countIn = (score: number) => 1 + (score % 1_000);

export class RecordList {
  /** The score of each entry. */
  readonly scores: Map<string, number> = new Map();

  /** The number of listed keys. */
  get size(): number {
    return [...this.scores.values()].reduce((sum, score) => sum + countIn(score), 0);
  }

  add(keys: readonly string[], atUs: number): void {
    for (let first = 0; first < keys.length; first += ENTRY_NAMES_MAX) {
      const names = keys.slice(first, first + ENTRY_NAMES_MAX);
      const entry = entryOf(names);
      if (!this.scores.has(entry)) this.scores.set(entry, wholeMs(atUs) + names.length - 1);
    }
  }

  /** The reply of SPENT. */
  takeDue({ tauUs, keysMax, keptUs, keptIfShortUs }: SpentRequest, nodeUs: number): unknown {
    const nowUs = Math.min(nodeUs, tauUs);
    const excess = this.size - keysMax;
    const isShort = excess > 0;
    const due = [...this.scores]
      .filter(([, score]) => score < nowUs - (isShort ? keptIfShortUs : keptUs))
      .sort(([one, oneScore], [other, otherScore]) => oneScore - otherScore || (one < other ? -1 : 1));
    const taken: string[] = [];
    let [wanted, lastScore] = [Math.min(DUE_KEYS_MAX, isShort ? excess : Infinity), 0];
    for (const [entry, score] of due) {
      if (wanted <= 0) break;
      wanted -= countIn(score);
      lastScore = score;
      taken.push(entry);
      this.scores.set(entry, wholeMs(nowUs) + countIn(score) - 1);
    }
    return [Number(isShort), lastScore, taken];
  }

  /** After FORGET, which could raise the floor to `floor`. */
  update({ keys, entries = [], floor }: ForgetCall, node: NodeState, nowUs: number): void {
    if (entries.length === 0 || node.marker === undefined) return;
    for (const { text } of entries) this.scores.delete(text);
    const newFloor = Math.max(node.marker.floor, Math.min(floor, nowUs));
    for (const key of keys) {
      const { fence, neededFloor } = node.recordOf(key, nowUs);
      const isTooYoung = neededFloor > newFloor && neededFloor < Infinity;
      const atUs = isTooYoung ? Math.min(neededFloor, nowUs + Math.abs(nowUs - fence)) : nowUs;
      if (fence > 0) this.scores.set(entryOf([key]), wholeMs(atUs));
    }
  }
}
