/** Leaders, locks that stay for a least time, and questions about the locks of others: the same in every mode. */
import { expect } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { type Leader, type Term } from "../../src/index.ts";
import { inEachMode, MODES, TTL_MS } from "../harness/modes.ts";

inEachMode(MODES, (test) => {
  test("three candidates lead in turn with increasing terms, and watchLeader() reports each leader", async ({
    client,
    key,
  }) => {
    const [watcher, ...candidates] = [await client(), await client(), await client(), await client()];
    const terms: Term[] = [];
    const seen: (Leader | undefined)[] = [];
    const watching = (async () => {
      for await (const leader of watcher.watchLeader(key, { everyMs: 10 })) {
        seen.push(leader);
        if (leader === undefined && new Set(seen.map((each) => each?.term)).size > 3) return; // Three leaders, then none.
      }
    })();
    const led = candidates.map((locker, index) =>
      locker.lead(key, { value: `candidate-${index}` }, async (term) => {
        terms.push(term);
        const isSeen = () => seen.some((leader) => leader?.term === term.term);
        await waitFor(isSeen, { what: "the leader is seen" });
        return index;
      }),
    );
    expect(await Promise.all(led)).toEqual([0, 1, 2]);
    await watching;
    const numbers = terms.map(({ term }) => term);
    expect(numbers).toEqual([...new Set(numbers)].sort((a, b) => a - b));
    expect(seen.filter((leader) => leader !== undefined).map(({ value }) => value)).toEqual(
      terms.map(({ value }) => value),
    );
  });

  test("semaphores and leader elections are scoped to their workspace", async ({ client, key }) => {
    const locker = await client();
    const [one, two] = [locker.workspace(`${key}:one`), locker.workspace(`${key}:two`)];
    await using first = await one.semaphore("s", { permits: 1 }).acquire({ waitMs: 0 });
    await using second = await two.semaphore("s", { permits: 1 }).acquire({ waitMs: 0 });
    expect(first.key).not.toBe(second.key);
    const firstSeenIn = async (workspace: typeof one) => {
      for await (const leader of workspace.watchLeader("l")) return leader;
      throw new Error("watchLeader() ended without a value");
    };
    const lookAround = () =>
      Promise.all([one.leader("l"), firstSeenIn(one), two.leader("l"), firstSeenIn(two)]);
    const me = expect.objectContaining({ value: "me" });
    expect(await one.lead("l", { value: "me" }, lookAround)).toEqual([me, me, undefined, undefined]);
  });

  test("holdAtLeastMs keeps the key locked after the callback returns", async ({ client, key }) => {
    const [mine, theirs] = [
      await client({ maxTtlMs: 6 * TTL_MS, quarantineTtlMs: 6 * TTL_MS }),
      await client(),
    ];
    expect(await mine.using(key, { holdAtLeastMs: 6 * TTL_MS }, () => "done")).toBe("done");
    expect(await theirs.tryAcquire(key)).toBeUndefined();
    const { remainingMs } = await theirs.inspect(key);
    expect(remainingMs).toBeGreaterThan(2 * TTL_MS);
  });

  test(
    "locker.verify() reports whether the given holder still holds the keys",
    { concurrent: false },
    async ({ client, key, nodes }) => {
      const [mine, theirs] = [await client(), await client()];
      const lease = await mine.acquire([key, `${key}:b`]);
      const { keys, holder } = lease;
      expect(await theirs.verify({ keys, holder })).toBe("held");
      expect(await theirs.verify({ keys: [key], holder })).toBe("held");
      expect(await theirs.verify({ keys, holder: "somebody else" })).toBe("gone");
      await lease.release();
      expect(await theirs.verify({ keys, holder })).toBe("gone");
      await expect(theirs.verify({ keys } as never)).rejects.toThrow(
        /token must have the keys and the holder/,
      );
      // No reply can come, so a stall only delays this timeout.
      const impatient = await client({ nodeTimeoutMs: 200 });
      for (const node of nodes) await node.pause();
      if (nodes.length > 0) expect(await impatient.verify({ keys, holder })).toBe("unknown");
      for (const node of nodes) await node.resume();
    },
  );
});
