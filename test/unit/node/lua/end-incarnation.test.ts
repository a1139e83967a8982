/** END_INCARNATION (D5). */
import { expect, test } from "vitest";

import { MARKER_KEY } from "../../../../src/node/key-names.ts";
import { END_INCARNATION_SCRIPT } from "../../../../src/node/scripts.ts";
import { wireOf } from "../../../../src/node/wire/wire.ts";
import { admissionOf } from "../../support/admission.ts";
import { IDS } from "../../support/lua-node.ts";
import { SteppedNode } from "../../support/stepped-node.ts";

const end = (node: SteppedNode) =>
  node.state.run(END_INCARNATION_SCRIPT, wireOf([1, MARKER_KEY]), node.nowUs);

test("the node votes no more, and the next incarnation has its floor and its ttl, even at an earlier time", () => {
  const node = new SteppedNode();
  node.state.admit(admissionOf(IDS, { notBeforeUs: 1, declared: "init" }), node.terms, node.nowUs);
  Object.assign(node.terms, { incarnation: node.state.marker!.incarnation });
  expect(node.acquire("v", { proposal: node.nowUs + 1_000_000 })).toMatchObject({ reason: "stale" });
  node.pass(2_000);
  expect(node.acquire("v").kind).toBe("granted");
  const { floor } = node.state.marker!;
  end(node);
  expect(node.extend("v")).toMatchObject({ reason: "unadmitted" });
  expect(node.state.admit(admissionOf(IDS), node.terms, 5)).toMatchObject({
    marker: { incarnation: `${IDS}:5`, declared: undefined, floor, ttlMs: 1_000 },
  });
});

test("it works on a full server, and writes nothing the second time", () => {
  const node = new SteppedNode();
  node.state.refuses = "growth";
  expect(node.commandsOf(() => end(node))).toEqual(["MGET", "PEXPIRE", "SET"]);
  expect(node.expiryMs(MARKER_KEY)).toBe(Infinity);
  expect(node.state.marker?.incarnation).toMatch(/^e{40}:e{40}:0$/);
  expect(node.commandsOf(() => end(node))).toEqual(["MGET"]);
});

test.each([undefined, "text", `2|master_replid:${IDS.replace(":", "|")}:b`])("%s stays", (text) => {
  const node = new SteppedNode();
  node.command(...(text === undefined ? ["DEL", MARKER_KEY] : ["SET", MARKER_KEY, text]));
  expect(end(node)).not.toEqual(expect.objectContaining({ err: expect.anything() }));
  expect(node.text(MARKER_KEY)).toBe(text);
});
