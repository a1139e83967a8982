/** A release, and how long it waits (K5). */
import { describe, expect, test } from "vitest";

import { granted, holders, REQUEST, settle, setUp, TTL_MS } from "../support/attempts.ts";
import { testProtocol } from "../support/test-nodes.ts";

describe("a release", () => {
  test("a release resolves at a quorum, and blocks a top-up that arrives later (K4)", async () => {
    const { clock, nodes } = setUp(3);
    const [slow] = nodes;
    const lock = await granted(testProtocol(nodes, clock).attempt(REQUEST), clock);
    await clock.advance(10);
    slow?.forget();
    expect(await settle(lock.extend(TTL_MS), clock)).toMatchObject({ kind: "renewed" });
    await clock.advance(10);
    if (slow) slow.delayMs = 2_000;
    await settle(lock.extend(TTL_MS), clock); // Its top-up is under way for two seconds.
    if (slow) slow.delayMs = 1;
    expect(await settle(lock.release(), clock)).toMatchObject({ outcome: "released" });
    await clock.advance(5_000);
    expect(slow?.asked.slice(-2)).toEqual(["acquire", "release"]);
    expect(holders(nodes)).toEqual([undefined, undefined, undefined]);
  });

  test.each([
    ["a release waits for a quorum of busy nodes that still answer other requests (K5)", 2, "released"],
    ["a release is uncertain if only one slow node still answers other requests", 1, "uncertain"],
  ])("%s", async (_, busy, outcome) => {
    const { clock, nodes } = setUp(3);
    const lock = await granted(testProtocol(nodes, clock).attempt(REQUEST), clock);
    for (const [index, node] of nodes.entries()) {
      node.delayMs = 400;
      Object.defineProperty(node, "heardAt", { get: () => (index < busy ? clock.now() - 1 : -Infinity) });
    }
    expect(await settle(lock.release(), clock)).toMatchObject({ outcome });
  });

  test("a release doesn't wait longer for a silent node just because other nodes are replying (K5)", async () => {
    const { clock, nodes } = setUp(3);
    const lock = await granted(testProtocol(nodes, clock).attempt(REQUEST), clock);
    const began = clock.now();
    for (const [index, node] of nodes.entries()) {
      if (index === 0) node.isMute = true;
      else Object.defineProperty(node, "heardAt", { get: () => clock.now() });
      if (index === 1)
        node.ensureReleased = (_request, _until, reply) =>
          void clock.at(clock.now() + 1, () =>
            reply({ kind: "refused", reason: "clock", nowUs: node.nowUs }),
          );
    }
    expect(await settle(lock.release(), clock)).toMatchObject({ outcome: "uncertain" });
    expect(clock.now() - began).toBeLessThanOrEqual(250 + 1);
  });

  test("a release gets extra time if the process paused after requesting it (K5)", async () => {
    const { clock, nodes } = setUp(1);
    const lock = await granted(testProtocol(nodes, clock).attempt(REQUEST), clock);
    for (const node of nodes) node.delayMs = 20;
    const release = lock.release();
    clock.skip(400);
    expect(await settle(release, clock)).toMatchObject({ outcome: "released" });
  });

  test("a release without a quorum reports 'uncertain' within the node timeout", async () => {
    const { clock, nodes } = setUp(3);
    const lock = await granted(testProtocol(nodes, clock).attempt(REQUEST), clock);
    for (const node of nodes.slice(0, 2)) node.isMute = true;
    const began = clock.now();
    expect(await settle(lock.release(), clock)).toMatchObject({
      outcome: "uncertain",
      uncertain: ["n0", "n1"],
    });
    expect(clock.now() - began).toBeLessThanOrEqual(250 + 1); // And a turn, in which sockets are read.
  });
});
