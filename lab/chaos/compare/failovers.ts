/** Scripts on one primary with a replica. A holder keeps extending its lock through the failover, and another process asks for it. */
import type { Measurements } from "../results/result.ts";
import type { Fault } from "../definition/scenario.ts";
import { FAILOVER_TTL_MS } from "./libraries.ts";
import type { Script, Site } from "./site.ts";

/** How long the other process asks, and how long two holders are then watched. */
const WATCH_MS = 10_000;

/** A lease can outlive a failover only if it has more validity left than the mandate of 2 s. */
const LONG_TTL_MS = 10_000;

const COMMON = {
  mistake: "did not survive a failover",
  figures: { "contender ms": "from the last switch to the other process's lock" },
  ttlMs: FAILOVER_TTL_MS,
  needs: ["keep"],
} as const;
const SENTINEL = { ...COMMON, failover: "sentinel", needs: ["keep", "sentinel"] } as const;
const ADDRESS = { ...COMMON, failover: "address", uses: ["break connections"] } as const;

const promote = (node: number): Fault => ({ do: "become the primary", nodes: [node] });

export const FAILOVERS: readonly Script[] = [
  {
    name: "sentinel-planned-failover",
    title: "An operator orders SENTINEL FAILOVER.",
    ...SENTINEL,
    play: (site) => failOver(site, promote(2)),
  },
  {
    name: "sentinel-primary-killed",
    title: "The primary is killed, and the Sentinels promote its replica.",
    ...SENTINEL,
    play: (site) => failOver(site, { do: "kill", nodes: [1] }),
  },
  {
    name: "sentinel-primary-paused",
    title: "The primary hangs, and the Sentinels promote its replica.",
    ...SENTINEL,
    play: (site) => failOver(site, { do: "pause", nodes: [1] }),
  },
  {
    name: "sentinel-primary-isolated",
    title: "The primary is cut off from the Sentinels and its replica, but not from its clients.",
    ...SENTINEL,
    play: (site) => failOver(site, { do: "isolate", nodes: [1] }),
  },
  {
    name: "sentinel-there-and-back",
    title: "An operator orders SENTINEL FAILOVER twice, and the old primary returns before it was demoted.",
    ...SENTINEL,
    play: (site) => failOver(site, promote(2), promote(1)),
  },
  {
    name: "sentinel-long-lease",
    title: "An operator orders SENTINEL FAILOVER, and the TTL of 10 s is long enough to outlast it.",
    ...SENTINEL,
    ttlMs: LONG_TTL_MS,
    play: (site) => failOver(site, promote(2)),
  },
  {
    name: "address-moves",
    title: "New connections reach the promoted replica, while the holder's stay with the old primary.",
    ...ADDRESS,
    play: (site) => failOver(site, promote(2)),
  },
  {
    name: "address-there-and-back",
    title: "The address moves to the replica, and back to the old primary, which was never demoted.",
    ...ADDRESS,
    play: (site) => failOver(site, promote(2), promote(1)),
  },
];

/** Each fault makes the other node the primary. */
async function failOver(site: Site, ...faults: readonly Fault[]): Promise<Measurements> {
  let [holder, contender] = [1, 2];
  let took: number | string = "";
  await site.hold(holder, true);
  for (const [index, fault] of faults.entries()) {
    await site.sleep(site.prng.int(50, 1_500));
    await site.inflict(fault);
    await site.world.untilPrimary(index % 2 === 0 ? 2 : 1);
    const from = site.now();
    // Behind an address, only a new connection finds the new primary.
    if (site.trial.script.failover === "address")
      await site.inflict({ do: "reset connections", nodes: [1], clients: [contender] });
    // A Sentinel demotes the old primary after 8 s, so the way back must begin earlier.
    const isLast = index === faults.length - 1;
    const answer = await site.contend(contender, isLast ? WATCH_MS : WATCH_MS * 0.6, true);
    const isKept = () => site.client(holder).claim !== undefined;
    if (answer?.ok !== true) {
      took = isKept() ? "the holder kept the lock" : "refused";
      if (!isKept() && !isLast) await site.release(holder).then(() => site.hold(holder, true));
      continue;
    }
    took = answer.at - from;
    while (isKept() && site.now() < answer.at + WATCH_MS) await site.sleep(100);
    await site.release(holder);
    [holder, contender] = [contender, holder];
  }
  return { "contender ms": took };
}
