/** The nodes to explore: the library's own, and variants with a part of the fence rule removed. */
import { IDS, LuaNode } from "../unit/support/lua-node.ts";
import type { ScriptTerms } from "../../src/node/format/terms.ts";
import { admissionOf, serverOf } from "../unit/support/admission.ts";
import type { MakeNode } from "./node-table.ts";
import { snapshotOf } from "../unit/support/snapshots.ts";

export const KEY = "key";
export const TTL_MS = 1_000;
export const TERMS: ScriptTerms = {
  // The incarnation after an admission at time 0.
  incarnation: `${IDS}:0`,
  clockWindowMs: 0,
  leadMs: 1_000,
  // Fences must outlive every jump of the clock.
  fenceTtlMs: 2 ** 40,
  lingerMs: 0,
  quarantineMs: 0,
};
/** Far above the floor that the admission at 0 leaves. */
export const START_US = 1.8e15;

/** The library's node. Its clock moves only to expire a lock. */
export const productionNode: MakeNode = (proposals) => {
  const state = admittedState();
  let nowUs = START_US;
  const holder = () => {
    const seen = snapshotOf(state.data, KEY, nowUs).holder;
    return seen === undefined ? undefined : Number(seen);
  };
  const request = (attempt: number) => ({
    keys: [KEY],
    holder: String(attempt),
    proposal: START_US + (proposals[attempt] ?? 0),
  });
  return {
    receive(message) {
      switch (message.kind) {
        case "acquire": {
          const acquire = {
            op: "acquire",
            ...request(message.attempt),
            tauUs: nowUs,
            ttlMs: TTL_MS,
          } as const;
          return state.apply(acquire, TERMS, nowUs).kind === "granted";
        }
        case "release":
          state.apply({ op: "release", wakes: false, ...request(message.attempt) }, TERMS, nowUs);
          return false;
        case "expiry":
          if (holder() === message.attempt) nowUs += (TTL_MS + 1) * 1_000;
          return false;
        case "share":
          return false;
      }
    },
    memory() {
      const present = holder();
      const { fence } = snapshotOf(state.data, KEY, nowUs);
      return { holders: present === undefined ? [] : [present], fence: Math.max(0, fence - START_US) };
    },
  };
};

export function admittedState(): LuaNode {
  const state = new LuaNode(serverOf(IDS));
  state.admit(admissionOf(IDS), TERMS, 0);
  return state;
}

/** The removable parts of the fence rule. */
export interface FenceRule {
  /** N7. */
  isStale(proposal: number, fence: number): boolean;
  /** R2. */
  readonly leavesTombstone: boolean;
}

export const FENCE_RULE: FenceRule = {
  isStale: (proposal, fence) => proposal <= fence,
  leavesTombstone: true,
};

/** With `FENCE_RULE`, its table must equal that of the library's node. */
export function nodeWith(rule: FenceRule): MakeNode {
  return (proposals) => {
    let holder: number | undefined;
    let fence = 0;
    const acquire = (attempt: number, proposal: number) => {
      if (holder !== undefined) return holder === attempt && fence === proposal; // N5, N6
      if (rule.isStale(proposal, fence)) return false; // N7
      holder = attempt; // N9
      fence = proposal;
      return true;
    };
    const release = (attempt: number, proposal: number) => {
      if (holder === attempt) holder = undefined; // R1
      if (rule.leavesTombstone) fence = Math.max(fence, proposal); // R2
    };
    return {
      receive(message) {
        const { kind, attempt } = message;
        if (kind === "acquire") return acquire(attempt, proposals[attempt] ?? 0);
        if (kind === "release") release(attempt, proposals[attempt] ?? 0);
        if (kind === "expiry" && holder === attempt) holder = undefined;
        return false;
      },
      memory: () => ({ holders: holder === undefined ? [] : [holder], fence }),
    };
  };
}
