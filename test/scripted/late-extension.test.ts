/**
 * `extend()` with one late request for some servers, in every state of the servers, against the same call on time.
 *
 * @module-tag slow
 */
import { expect, test } from "vitest";

import { type Lease, LeaseLostError } from "../../src/index.ts";
import { extent } from "../harness/extent.ts";
import { fleets, leaseOn, NODE_TIMEOUT_MS, SLOW_REPLY_MS } from "./support/fleet-states.ts";

/** "extended", the cause of the loss, or the name of another error. */
function outcomeOf(lease: Lease): Promise<string> {
  return lease.extend().then(
    () => "extended",
    (error: Error) => (error instanceof LeaseLostError ? error.lossCause : error.name),
  );
}

/** The outcomes of that call, and of another one when all replies are in. */
async function outcomesOn(fleet: string[]): Promise<string[]> {
  const { sim, lease } = await leaseOn(fleet);
  const first = await sim.run(outcomeOf(lease));
  await sim.pass(SLOW_REPLY_MS);
  return [first, await sim.run(outcomeOf(lease))];
}

const WORST_FIRST = ["gone", "QuorumUnreachableError", "extended"];
const FLEETS = extent([3], [3, 5]).flatMap((count) => fleets(count));
const onTime = (fleet: string[]) => fleet.join(" ").replaceAll("*", "");

test.each([
  ["g m M", "extended", "extended"],
  ["g f f", "QuorumUnreachableError", "QuorumUnreachableError"],
  ["g m~ M", "QuorumUnreachableError", "extended"],
  ["g m m", "gone", "gone"],
])("extend() on time on the servers %s: %s, then %s", async (servers, ...outcomes) => {
  expect(await outcomesOn(servers.split(" "))).toEqual(outcomes);
});

test.each([...new Set(FLEETS.map(onTime))])(
  "extend() on the servers %s ends no worse if it is late, and neither does the next",
  async (servers) => {
    const states = servers.split(" ");
    const usual = await outcomesOn(states);
    const noWorse = usual.map((outcome) => expect.toBeOneOf(WORST_FIRST.slice(WORST_FIRST.indexOf(outcome))));
    for (const fleet of FLEETS.filter((each) => onTime(each) === servers))
      expect(await outcomesOn(fleet), fleet.join(" ")).toEqual(noWorse);
  },
);

// The wait could use up the validity.
test.each(["g* g* g~", "g* g* g* g~ M"])(
  "extend() on the servers %s retries without a wait for the silent one",
  async (servers) => {
    const { sim, lease } = await leaseOn(servers.split(" "));
    const beganAt = sim.clock.now();
    await sim.run(lease.extend());
    expect(sim.clock.now() - beganAt).toBeLessThan(NODE_TIMEOUT_MS);
  },
);

test("two calls of extend() succeed if a server that lacks the lock replies within the node timeout", async () => {
  const { sim, lease } = await leaseOn(["g*", "m~", "M"], 0.5 * NODE_TIMEOUT_MS);
  expect(await sim.run(Promise.all([outcomeOf(lease), outcomeOf(lease)]))).toEqual(["extended", "extended"]);
});

// Only all five can show that no rival has had a quorum (C6).
test.each([
  ["g g m m~ M", 1.7 * NODE_TIMEOUT_MS],
  ["g* g m m~ M", 2.7 * NODE_TIMEOUT_MS],
])("on the servers %s, a reply after %d ms fails one extension, and loses no lease", async (servers, ms) => {
  const { sim, lease } = await leaseOn(servers.split(" "), ms);
  const first = await sim.run(outcomeOf(lease));
  await sim.pass(ms);
  expect([first, await sim.run(outcomeOf(lease))]).toEqual(["QuorumUnreachableError", "extended"]);
});
