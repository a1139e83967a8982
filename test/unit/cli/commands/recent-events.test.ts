import { expect, test } from "vitest";

import { RecentEvents } from "../../../../cli/commands/serve/recent-events.ts";
import type { FleetView, NodeView } from "../../../../src/for-cli.ts";
import { lockOf, viewOf } from "../views.ts";

const UP = { node: "n1", shard: "", state: "admitted", answered: true, votes: true, detail: "" } as NodeView;
const DOWN: NodeView = { ...UP, state: "unreachable", answered: false, votes: false, trouble: "refused" };

function view(node: NodeView, holder?: string, fence?: number): FleetView {
  return viewOf([node], holder === undefined ? [] : [lockOf("k", holder, { fence })]);
}

function after(...views: FleetView[]) {
  const events = new RecentEvents();
  for (const each of views) events.add(each);
  const { nodes, locks } = events.lists;
  return { nodes: nodes.map(({ text }) => text), locks: locks.map(({ text }) => text) };
}

test("an outage stays listed, once, however many locks end after it", () => {
  const turns = Array.from({ length: 300 }, (_, turn) => view(UP, `web#${turn}.x job`, turn));
  const { nodes, locks } = after(view(UP), view(DOWN), view({ ...DOWN, trouble: "timeout" }), ...turns);
  expect(nodes).toEqual([
    "Locks work.",
    "n1 votes",
    "No lock.",
    "n1 does not answer: refused",
    "Locks work.",
  ]);
  expect([locks.length, locks[0]]).toEqual([100, "k was held by web (job), fence 298"]);
});

test("a failover between two polls is an event, and a lock that goes on is none", () => {
  const views = ["a:1", "b:1"].map((address) => view({ ...UP, address }, "web#1.x"));
  expect(after(...views)).toEqual({ nodes: ["n1 at b:1 votes", "Locks work."], locks: [] });
});
