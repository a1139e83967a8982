/**
 * Callbacks run in the async context of their own call, or in none. In the context of the call that created
 * a shared timer or socket, `reentrant` would admit them under that call's lock.
 */
import { subscribe, unsubscribe } from "node:diagnostics_channel";

import { expect } from "vitest";

import { CHANNEL_NAME, type HoldfastEvent, type Locker } from "../../src/index.ts";
import { sleep, waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { aborted } from "../harness/failure.ts";
import { inEachMode, MODES } from "../harness/modes.ts";
import { untilCollected, inRequest, currentRequest } from "../harness/requests.ts";

/** Short enough for a `maxHoldMs` of 500, whose real timer ends the leases here. */
const TIMES = { ttlMs: 10_000, nodeTimeoutMs: 3_000, clockWindowMs: 500 };

/** Makes timers of the library in the context of the caller, until the work is done. */
async function busy(locker: Locker, key: string, until: Promise<unknown>, owner = "busy"): Promise<void> {
  let isOver = false;
  void until.then(() => (isOver = true));
  while (!isOver) await locker.using(key, { owner, waitMs: 60_000 }, () => sleep(5));
}

inEachMode(
  MODES.map((mode) => ({ ...mode, options: () => TIMES })),
  (test) => {
    test("a lease-loss listener can't re-enter a lock held by another call", async ({ client, key }) => {
      const locker = await client({ reentrant: true });
      const seen: (string | undefined)[] = [];
      let [isWorking, isTogether] = [false, false];
      const told = inRequest("b", async () => {
        const lease = await locker.acquire(`${key}:b`, { maxHoldMs: 500 });
        await new Promise<void>((resolve) =>
          lease.signal.addEventListener("abort", () => {
            seen.push(currentRequest());
            const entered = locker.using(`${key}:a`, { waitMs: 20 }, () => void (isTogether = isWorking));
            // It has to wait, and does not get in.
            void entered.catch(() => {}).then(resolve);
          }),
        );
      });
      await inRequest("a", () =>
        locker.using(`${key}:a`, async () => {
          isWorking = true;
          await busy(locker, `${key}:busy`, told);
          isWorking = false;
        }),
      );
      expect([seen, isTogether]).toEqual([["b"], false]);
    });

    test("every event runs in the async context of its own call, or outside any context", async ({
      client,
      key,
      onTestFinished,
    }) => {
      /** By keys and fence: the request that acquired the lease. */
      const owners = new Map<string, string>();
      const seen: {
        readonly type: string;
        readonly of: string | undefined;
        readonly around: string | undefined;
      }[] = [];
      const hear = (event: unknown): void => {
        const told = event as HoldfastEvent;
        const lease = "fence" in told ? `${told.keys.join()} ${told.fence}` : "";
        const [owner = ""] = told.type === "acquired" ? told.holder.split("#") : [];
        if (owner.startsWith("request-")) owners.set(lease, owner);
        // The channel has the events of other tests, too.
        if ("keys" in told && !owners.has(lease)) return;
        seen.push({ type: told.type, of: owners.get(lease), around: currentRequest() });
      };
      const hearToo = (event: unknown): void => hear(event);
      subscribe(CHANNEL_NAME, hearToo);
      onTestFinished(() => void unsubscribe(CHANNEL_NAME, hearToo));
      // The locker is made in the first request that needs one.
      let locker!: Locker;
      await inRequest("request-0", async () => void (locker = await client({ observer: hear })));
      const works = ["request-a", "request-b", "request-c"].map((name) =>
        inRequest(name, async () => {
          const extended = await locker.acquire(`${key}:${name}:extended`, { owner: name });
          await extended.extend();
          await extended.release();
          const kept = await locker.acquire(`${key}:${name}`, { owner: name, maxHoldMs: 500 });
          const loss = aborted(kept.signal);
          // They wait for each other, and one call's attempt may find the permit of another.
          await locker.semaphore(`${key}:api`, { permits: 2 }).using({ owner: name }, () => sleep(30));
          await busy(locker, `${key}:busy`, loss, name);
        }),
      );
      const wanted = inRequest("request-e", async () => {
        const [name, owner] = [`${key}:wanted`, "request-e"];
        const lease = await locker.acquire(name, { owner });
        const next = locker.acquire(name, { owner, waitMs: 60_000 });
        await waitFor(() => lease.waiters === 1, { what: "another call waits" });
        await lease.release();
        await (await next).release();
      });
      await Promise.all([...works, wanted]);
      await inRequest("request-d", () => locker.close());
      // Events of nodes and clocks belong to no request.
      expect(seen.filter(({ of, around }) => around !== undefined && of !== around)).toEqual([]);
      const types = new Set(seen.map(({ type }) => type));
      for (const type of ["acquired", "extended", "wanted", "lost", "released"])
        expect(types).toContain(type);
    });

    test("the locker doesn't retain the async context of a request that created it, waited or held a lock", async ({
      client,
      key,
    }) => {
      let locker!: Locker;
      const first = await inRequest("first", async () => {
        locker = await client();
        await locker.using(key, () => sleep(1));
      });
      const holder = await locker.acquire(key);
      const waited = inRequest("waited", async () => (await locker.acquire(key)).release());
      await waitFor(() => holder.waiters > 0, { what: "the request waits" });
      await holder.release();
      await Promise.all([untilCollected(first), waited.then(untilCollected)]);
      // In use to the end.
      await waitFor(async () => (await locker.tryAcquire(key)) !== undefined, { what: "the locker lives" });
    });
  },
);
