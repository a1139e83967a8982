/**
 * Checks every interleaving of a small scope: fences are unique (S3) and grow (S2), and a release leaves no lock behind (S9). The
 * deliberately wrong protocols must fail. `npm run model` explores the full scope.
 *
 * @module-tag slow
 */
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";

import { extent, isWhole } from "../harness/extent.ts";
import { explore, type Model } from "./explore.ts";
import { FenceProtocol } from "./fence-protocol.ts";
import { messagesByColumn, tabulate } from "./node-table.ts";
import { proposalOrders, readerScenarios } from "./orders.ts";
import { readersNode } from "./readers-node.ts";
import { refuted } from "./refuted.ts";
import { FENCE_RULE, nodeWith, productionNode } from "./specimen-nodes.ts";

/** `npm test` uses only distinct proposals. */
const ordersOf = (attempts: number) =>
  proposalOrders(attempts).filter((order) => isWhole || new Set(order).size === attempts);

describe("model check of the fence rule with the real scripts", () => {
  test.each(ordersOf(3))(
    "the fence rule holds in every interleaving on three nodes with proposals %i %i %i",
    (...proposals) => {
      const { counterexample, states } = explore(
        new FenceProtocol({ nodes: 3, proposals, node: productionNode }),
      );
      expect(counterexample).toBeUndefined();
      expect(states).toBeGreaterThan(5_000);
    },
  );

  test.each(ordersOf(2))(
    "the fence rule holds in every interleaving on five nodes with proposals %i %i",
    (...proposals) => {
      const model = new FenceProtocol({ nodes: 5, proposals, node: productionNode });
      expect(explore(model).counterexample).toBeUndefined();
    },
  );

  test.each(readerScenarios(2))(
    "the fence rule holds with shared locks for proposals $proposals and roles $manners",
    ({ proposals, manners }) => {
      const model = new FenceProtocol({ nodes: 3, proposals, manners, node: readersNode(manners) });
      expect(explore(model).counterexample).toBeUndefined();
    },
  );

  test("fences stay unique and increasing without tombstones, which only S9 needs", () => {
    const node = nodeWith({ ...FENCE_RULE, leavesTombstone: false });
    const model = new FenceProtocol({ nodes: 3, proposals: extent([1, 2], [1, 2, 3]), node });
    expect(["S2", "S3"].map((property) => explore(model, property).counterexample)).toEqual([
      undefined,
      undefined,
    ]);
  });
});

describe("deliberately wrong protocols", () => {
  test.each(refuted)(
    "the model checker finds that the variant $name violates $property",
    ({ model, property }) => {
      expect(explore(model, property).counterexample?.property).toBe(property);
    },
  );

  test("the shortest counterexample for per-node counters 2, 1, 0 issues token 3 and then token 2", () => {
    const model = refuted.find(({ name }) => name === "counters from 2, 1, 0")?.model;
    const trace = explore(model as Model, "S2").counterexample?.trace ?? [];
    const wins = trace.map((line) => /\w wins with token \d/.exec(line)?.[0]).filter(Boolean);
    expect(wins).toEqual(["A wins with token 3", "B wins with token 2"]);
  });
});

describe("a node's transition table", () => {
  const proposals = [1, 2, 2, 3];

  test("the model's transition table matches the scripts for any message sequence", async () => {
    const table = tabulate(productionNode, proposals);
    const messages = messagesByColumn(proposals.length);
    const sequences = fc.array(fc.nat(messages.length - 1), { maxLength: 60 });
    await fc.assert(
      fc.property(sequences, (columns) => {
        const node = productionNode(proposals);
        let row = 0;
        for (const column of columns) {
          const isGranted = node.receive(messages[column] ?? { kind: "expiry", attempt: 0 });
          expect(isGranted).toBe(table.granted[row]?.[column]);
          row = table.next[row]?.[column] ?? -1;
          expect(node.memory()).toEqual(table.memories[row]);
        }
      }),
    );
  });

  test.each(proposalOrders(4))(
    "the unmutated fence rule has the same transition table as the scripts for proposals %i %i %i %i",
    (...each) => {
      expect(tabulate(nodeWith(FENCE_RULE), each)).toEqual(tabulate(productionNode, each));
    },
  );
});

test("the model checker counts states that differ only in node order once", () => {
  // Three nodes that count to nine: as many states as there are multisets of three from ten.
  const { states, counterexample } = explore(counting(undefined));
  expect(states).toBe(220);
  expect(counterexample).toBeUndefined();
});

test("the model checker returns the shortest counterexample", () => {
  expect(explore(counting(3)).counterexample?.trace).toHaveLength(4);
});

function counting(forbidden: number | undefined): Model {
  return {
    nodes: 3,
    initial: new Uint32Array(3),
    steps(state, take) {
      for (const [node, count] of state.entries()) {
        if (count === 9) continue;
        const next = state.slice();
        next[node] = count + 1;
        const total = next.reduce((sum, each) => sum + each, 0);
        take(next, node, total === forbidden ? "forbidden" : undefined);
      }
    },
    describe: (node) => `n${node + 1} counts`,
    show: (state) => state.join(" "),
  };
}
