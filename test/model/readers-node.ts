/** The library's node with one shared key (J1–J6). */
import { SortedSet } from "../../lab/sim/redis/sorted-set.ts";
import type { LuaNode } from "../unit/support/lua-node.ts";
import type { Request } from "../../src/node/lock-node.ts";
import { type MakeNode, type Message, messagesByColumn } from "./node-table.ts";
import type { Manner } from "./orders.ts";
import { admittedState, KEY, START_US, TERMS, TTL_MS } from "./specimen-nodes.ts";
import { snapshotOf } from "../unit/support/snapshots.ts";

/** Two states count as one if no sequence of this length tells them apart. */
const LOOKAHEAD = 3;

export function readersNode(manners: readonly Manner[]): MakeNode {
  /** By proposals, depth and stored data. Most sequences lead to the same few states. */
  const futures = new Map<string, string>();
  return (proposals) => {
    const state = admittedState();
    const messages = messagesByColumn(proposals.length).filter(
      ({ kind, attempt }) => kind !== "share" || manners[attempt] === "downgrades",
    );
    const readHolders = (node: LuaNode) => {
      const seen = snapshotOf(node.data, KEY, START_US);
      const holders = seen.readers ?? (seen.holder === undefined ? [] : [{ holder: seen.holder }]);
      return {
        holders: holders.map(({ holder }) => Number(holder)).sort((one, other) => one - other),
        fence: Math.max(0, seen.fence - START_US),
      };
    };
    const ask = (node: LuaNode, message: Message) =>
      node.apply(toRequest(message, manners, proposals), TERMS, START_US).kind === "granted";
    const futureReplies = (node: LuaNode, depth: number): string => {
      const stored = [...node.data.entries].map(([name, { value }]) => [
        name,
        value instanceof SortedSet ? value.members : value,
      ]);
      const name = JSON.stringify([proposals, depth, stored]);
      const replies = futures.get(name) ?? explore(node, depth);
      futures.set(name, replies);
      return replies;
    };
    const explore = (node: LuaNode, depth: number): string =>
      messages
        .map((message) => {
          const copy = node.copy();
          const outcome = `${ask(copy, message) && message.kind === "acquire" ? "+" : "-"}${readHolders(copy).holders.join("")}`;
          return depth === 1 ? outcome : outcome + futureReplies(copy, depth - 1);
        })
        .join("");
    return {
      receive: (message) => ask(state, message) && message.kind === "acquire",
      memory: () => ({ ...readHolders(state), rest: futureReplies(state, LOOKAHEAD) }),
    };
  };
}

function toRequest(
  { kind, attempt }: Message,
  manners: readonly Manner[],
  proposals: readonly number[],
): Request {
  const proposal = START_US + (proposals[attempt] ?? 0);
  const lock = { keys: [KEY], holder: String(attempt), proposal };
  const manner = manners[attempt];
  const shared = manner === "writes" ? undefined : [KEY];
  switch (kind) {
    case "acquire":
      return {
        op: "acquire",
        ...lock,
        tauUs: START_US,
        ttlMs: TTL_MS,
        shared: manner === "reads" ? shared : undefined,
      };
    case "share":
      return { op: "extend", ...lock, tauUs: START_US, ttlMs: TTL_MS, shared };
    case "release":
      return { op: "release", ...lock, wakes: false, shared };
    case "expiry": // Modelled as a release without a tombstone.
      return { op: "release", ...lock, proposal: 0, wakes: false, shared };
  }
}
