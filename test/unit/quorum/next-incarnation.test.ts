/** A reply of the next incarnation is no word from the one before, so it does not begin the quarantine again. */
import { describe, expect, test } from "vitest";

import { client, world } from "../../scripted/support/sim-world.ts";

const OPTIONS = { mode: "single", restartGuard: "strict", ttlMs: 500, quarantineTtlMs: 500 } as const;

/** `late` holds a lease when the server is flushed, and is stopped until `other` holds one on the next incarnation. */
async function afterFlush() {
  const here = await world("late other", OPTIONS, 1);
  const [{ simulation }, late, other] = [here, client(here, 0), client(here, 1)];
  const lease = await simulation.run(late.locker.acquire("mine", { autoExtend: false }));
  late.process.stop(1_500);
  simulation.server("n1").flush();
  await simulation.pass(50);
  const held = await simulation.run(other.locker.acquire("theirs", { waitMs: 1_400, autoExtend: true }));
  const isStillHeld = async () => {
    await simulation.pass(1_500);
    return held.isHeld();
  };
  return { simulation, late, lease, isStillHeld };
}

describe("a lease on the next incarnation goes on", () => {
  test("after that incarnation has refused a late client", async () => {
    const { simulation, late, isStillHeld } = await afterFlush();
    expect((await simulation.run(late.locker.attempt("free"))).outcome).toBe("acquired");
    expect(await isStillHeld()).toBe(true);
  });

  test("after a late client has sent it a release", async () => {
    const { simulation, late, lease, isStillHeld } = await afterFlush();
    await simulation.run(lease.release());
    await simulation.run(late.locker.ready());
    expect((await simulation.run(late.locker.attempt("free"))).outcome).toBe("acquired");
    expect(await isStillHeld()).toBe(true);
  });
});
