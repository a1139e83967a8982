import { expect, test } from "vitest";

import { RecentEvents } from "../../../../cli/commands/serve/recent-events.ts";
import type { FleetView, NodeView } from "../../../../cli/fleet/fleet-view.ts";
import { lockView } from "../../../../src/listing/lock-view.ts";

const UP = { node: "n1", shard: "", state: "admitted", answered: true, votes: true, detail: "" } as NodeView;
const DOWN: NodeView = { ...UP, state: "unreachable", answered: false, votes: false, trouble: "refused" };

function view(node: NodeView, holder?: string): FleetView {
  const lock = lockView("k", "", [node], [{ nowUs: 0, holder, remainingMs: 1, fence: 0, waiters: [] }]);
  return { atMs: 0, nodes: [node], locks: lock ? [lock] : [], isComplete: true };
}

function after(...views: FleetView[]) {
  const events = new RecentEvents();
  for (const each of views) events.add(each);
  const { nodes, locks } = events.lists;
  return { nodes: nodes.map(({ text }) => text), locks: locks.map(({ text }) => text) };
}

test("an outage stays listed, once, however many locks end after it", () => {
  const turns = Array.from({ length: 300 }, (_, turn) => view(UP, `web#${turn}.x job`));
  const { nodes, locks } = after(view(UP), view(DOWN), view({ ...DOWN, trouble: "timeout" }), ...turns);
  expect(nodes).toEqual([
    "Locks work.",
    "n1 votes",
    "No lock can be acquired: too few nodes answer.",
    "n1 does not answer: refused",
    "Locks work.",
  ]);
  expect([locks.length, locks[0]]).toEqual([100, "k was held by web (job), fence 298"]);
});

test("a failover between two polls is an event, and a lock that goes on is none", () => {
  const views = ["a:1", "b:1"].map((address) => view({ ...UP, address }, "web#1.x"));
  expect(after(...views)).toEqual({ nodes: ["n1 at b:1 votes", "Locks work."], locks: [] });
});
