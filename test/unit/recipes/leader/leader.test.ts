/** Leader election on a virtual clock: one leader at a time, increasing terms, fast succession. */
import { describe, expect, test } from "vitest";

import { type Leader, LockerClosedError, QuorumUnreachableError, type Term } from "../../../../src/index.ts";
import { aborted } from "../../../harness/failure.ts";
import { client, ROUND_TRIP_MS, timed, TTL_MS, world } from "../../../scripted/support/sim-world.ts";

/** Candidates that can each be stopped, and their terms in order. */
async function candidates(names: string) {
  const here = await world(names, {}, 3);
  const terms: (Term & { readonly at: number })[] = [];
  const ends = here.clients.map(() => new AbortController());
  const led = here.clients.map(({ locker, process }, index) =>
    locker.lead("scheduler", { value: `http://${process.name}`, signal: ends[index]?.signal }, (term) => {
      terms.push({ ...term, at: here.now() });
      return aborted(term.signal);
    }),
  );
  await here.simulation.pass(100);
  return { here, terms, ends, led };
}

describe("a leader", () => {
  test("elects one leader, whose value and term other clients can read", async () => {
    const { here, terms } = await candidates("a b c");
    await here.simulation.pass(5 * TTL_MS);
    expect(terms).toHaveLength(1);
    const seen = await here.simulation.run(client(here, 2).locker.leader("scheduler"));
    expect(seen).toMatchObject({ value: terms[0]?.value, term: terms[0]?.term });
    expect(seen?.remainingMs).toBeGreaterThan(0);
  });

  test("a leader that resigns is replaced within three round trips, with a larger term", async () => {
    const { here, terms, ends, led } = await candidates("a b c");
    const first = ["http://a", "http://b", "http://c"].indexOf(terms[0]?.value ?? "");
    const began = here.now();
    ends[first]?.abort(new Error("enough"));
    await here.simulation.run(Promise.resolve(led[first]));
    await here.simulation.pass(10);
    expect(terms).toHaveLength(2);
    expect(terms[1]?.term).toBeGreaterThan(terms[0]?.term ?? Infinity);
    expect((terms[1]?.at ?? Infinity) - began).toBeLessThanOrEqual(3 * ROUND_TRIP_MS + 0.001);
  });

  test("a crashed leader is replaced when its lock expires", async () => {
    const { here, terms } = await candidates("a b c");
    const first = here.clients.find(({ process }) => `http://${process.name}` === terms[0]?.value);
    const began = here.now();
    first?.crash();
    await here.simulation.pass(TTL_MS + 100);
    expect(terms).toHaveLength(2);
    expect((terms[1]?.at ?? Infinity) - began).toBeLessThanOrEqual(TTL_MS + 20);
  });

  test("a partitioned leader is notified in time, and campaigns again when the partition heals", async () => {
    const { here, terms } = await candidates("a");
    const { simulation } = here;
    for (const { name } of simulation.servers) simulation.network.cut("a", name);
    await simulation.pass(TTL_MS);
    expect(terms[0]?.signal.aborted).toBe(true);
    simulation.network.healAll();
    await simulation.pass(3 * TTL_MS);
    expect(terms).toHaveLength(2);
    expect(terms[1]?.signal.aborted).toBe(false);
  });
});

describe("lead", () => {
  test("lead() settles with its body's result or error, then lets the next candidate lead", async () => {
    const here = await world("a b", {}, 3);
    const [a, b] = [client(here, 0).locker, client(here, 1).locker];
    expect(
      (
        await timed(
          here,
          a.lead("k", ({ term }) => typeof term),
        )
      ).value,
    ).toBe("number");
    await expect(here.simulation.run(a.lead("k", () => Promise.reject(new Error("no"))))).rejects.toThrow(
      "no",
    );
    const { tookMs } = await timed(
      here,
      b.lead("k", () => 1),
    );
    expect(tookMs).toBeLessThanOrEqual(3 * ROUND_TRIP_MS);
    expect(await here.simulation.run(a.leader("k"))).toBeUndefined();
  });

  test("lead() resolves with undefined after an abort or close(), even if the body then throws", async () => {
    const { here, ends, led, terms } = await candidates("a b");
    ends[terms[0]?.value === "http://a" ? 1 : 0]?.abort();
    await here.simulation.run(Promise.race(led));
    await here.simulation.run(Promise.all(here.clients.map(({ locker }) => locker.close())));
    expect(await here.simulation.run(Promise.all(led))).toEqual([undefined, undefined]);
    await expect(client(here, 0).locker.lead("k", () => 1)).rejects.toThrow(LockerClosedError);

    const other = await world("c", {}, 3);
    const end = new AbortController();
    const stopped = client(other, 0).locker.lead("k", { signal: end.signal }, async (term) => {
      await aborted(term.signal);
      throw new Error("stopped in the middle");
    });
    await other.simulation.pass(10);
    end.abort();
    expect(await other.simulation.run(stopped)).toBeUndefined();
  });

  test("lead() and watchLeader() reject invalid options by name", async () => {
    const { locker } = client(await world("a", {}, 3), 0);
    await expect(locker.lead("k", {}, 1 as never)).rejects.toThrow(/body must be a function, got 1/);
    await expect(locker.lead("k", { value: "a#b" }, () => 1)).rejects.toThrow(/value must be 1 to 128/);
    await expect(locker.lead("k", { ttl: 1 } as never, () => 1)).rejects.toThrow(/unknown option "ttl"/);
    await expect(locker.lead("k", { onError: 1 as never }, () => 1)).rejects.toThrow(
      /onError must be a function/,
    );
    await expect(locker.lead("k", { ttlMs: 0 }, () => 1)).rejects.toThrow(/ttlMs must/);
    expect(() => locker.watchLeader("k", { everyMs: 1 })).toThrow(/everyMs must be a number from 10/);
    expect(() => locker.watchLeader("")).toThrow(/key must be a non-empty string/);
  });
});

test("watchLeader() yields each leader once, nothing during an outage, and stops on abort", async () => {
  const { here, terms, ends } = await candidates("a b");
  const { simulation } = here;
  const watcher = simulation.start("w", { ttlMs: TTL_MS });
  const seen: (Leader | undefined)[] = [];
  const end = new AbortController();
  const watching = (async () => {
    for await (const leader of watcher.locker.watchLeader("scheduler", { everyMs: 50, signal: end.signal }))
      seen.push(leader);
  })();
  await simulation.pass(1_000);
  for (const { name } of simulation.servers) simulation.network.cut("w", name);
  await simulation.pass(1_000);
  await expect(simulation.run(watcher.locker.leader("scheduler"))).rejects.toThrow(QuorumUnreachableError);
  simulation.network.healAll();
  await simulation.pass(3_000);
  expect(seen.map((leader) => leader?.term)).toEqual([terms[0]?.term]);
  ends.forEach((each) => each.abort());
  await simulation.pass(1_000);
  expect(seen.at(-1)).toBeUndefined();
  end.abort();
  await simulation.run(watching);
});
