/** Stories about semaphores. */
import { expect } from "vitest";

import type { Permit, PermitOptions } from "../../../src/index.ts";
import type { Client } from "../../../lab/sim/index.ts";
import { semaphoreOf } from "../../../lab/sim/semaphores.ts";
import { SINGLE, type Stage, sweep, testStories } from "./stage.ts";

/** One try of a client that counts `permits`. */
function ask(
  stage: Stage,
  { locker }: Client,
  permits: number,
  options: PermitOptions = {},
): Promise<Permit | undefined> {
  return semaphoreOf(locker, "s", permits)
    .tryAcquire({ ...options, autoExtend: false })
    .catch(stage.tolerate);
}

testStories({
  // Nodes that counted holders would each admit two, and give all three a majority.
  ...sweep(
    "three clients that each miss another node ask for two permits, %",
    ["in turn", "at once"],
    async (stage, order) => {
      const role = { ttlMs: 10_000, nodeTimeoutMs: 50 };
      await stage.init(role);
      const clients = [];
      for (const node of ["n1", "n2", "n3"]) clients.push(await stage.start({ ...role, cut: [node] }));
      const calls = [];
      for (const client of clients) {
        calls.push(ask(stage, client, 2));
        if (order === "in turn") await stage.run(calls.at(-1)!);
      }
      const held = (await stage.run(Promise.all(calls)))!.filter((permit) => permit?.isHeld());
      expect(held.length).toBeLessThanOrEqual(2);
      if (order === "in turn") expect(held).toHaveLength(2);
    },
  ),

  async "a call for two permits finds one free"(stage) {
    const [one, other] = await stage.pair(SINGLE);
    expect((await stage.run(ask(stage, one, 3, { permits: 2 })))?.slots).toHaveLength(2);
    expect(await stage.run(ask(stage, other, 3, { permits: 2 }))).toBeUndefined();
    expect(await stage.run(ask(stage, one, 3))).toBeDefined();
    expect(await stage.run(ask(stage, other, 3))).toBeUndefined();
  },

  async "a client that counts 2 permits asks for all, beside one that counts 64"(stage) {
    const [few, many] = await stage.pair(SINGLE);
    const all = await stage.run(ask(stage, few, 2, { all: true }));
    expect(await stage.run(ask(stage, many, 64))).toBeUndefined();
    await stage.run(all!.release());
    const [some, one] = [
      await stage.run(ask(stage, many, 64, { permits: 63 })),
      await stage.run(ask(stage, many, 64)),
    ];
    await stage.run((one!.slot < 2 ? one : some)!.release());
    expect(await stage.run(ask(stage, few, 2, { all: true }))).toBeUndefined();
  },
});
