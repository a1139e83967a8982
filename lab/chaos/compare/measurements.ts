/** Scripts that measure how a lock behaves under a fault. Two holders fail them as they fail any other scenario. */
import { common, lengthOf } from "../../history/spans.ts";
import type { Answer } from "../adapters/contender.ts";
import { median } from "../report/columns.ts";
import type { Measurements } from "../results/result.ts";
import type { Fault } from "../definition/scenario.ts";
import type { Script, Site } from "./site.ts";

const HOUR_MS = 3_600_000;
const UNREPORTED = "did not report in time that its lock was lost";
const SIGNAL = "from the loss of the majority to the library's signal";
const TAKE_OVER = "from the fault to the other process's lock";
const ISOLATION = {
  mistake: UNREPORTED,
  figures: { "signal ms": SIGNAL, "contender ms": TAKE_OVER },
  needs: ["keep"],
  uses: ["break connections"],
} as const;

export const MEASUREMENTS: readonly Script[] = [
  {
    name: "holder-paused",
    title:
      "The holder of a self-extending lock is stopped for four TTLs, and another process takes the lock.",
    mistake: UNREPORTED,
    figures: { "signal ms": "from the end of the pause to the library's signal", "contender ms": TAKE_OVER },
    needs: ["keep"],
    async play(site) {
      const { from } = await holdThroughFault(site, { do: "stop", clients: [1] });
      const answer = await site.hold(2, true);
      await site.sleep(from + 4 * site.ttlMs - site.now());
      const resumedAt = await site.inflict({ do: "continue", clients: [1] });
      await site.sleep(4_000);
      return { "signal ms": signalMs(site, from, resumedAt), "contender ms": elapsedMs(answer, from) };
    },
  },
  {
    name: "holder-cut-off",
    title: "The holder of a self-extending lock is cut off from all servers, and another process asks.",
    ...ISOLATION,
    play: (site) => isolateHolder(site, { do: "cut", nodes: site.nodes, clients: [1] }),
  },
  {
    name: "replies-dropped",
    title: "The holder of a self-extending lock gets no replies from a majority, and another process asks.",
    ...ISOLATION,
    play: (site) => isolateHolder(site, { do: "drop replies", nodes: site.majority, clients: [1] }),
  },
  {
    name: "minority-hung",
    title: "One node hangs while a lock extends itself, and another process asks.",
    mistake: UNREPORTED,
    figures: { "said ms": "how long the holder claimed it, of 10 s", "had ms": "how long a majority had it" },
    needs: ["quorum", "keep"],
    async play(site) {
      const { from, holder } = await holdThroughFault(site, { do: "pause", nodes: [site.anyNode()] });
      const to = from + 10_000;
      await site.contend(2, 10_000);
      await site.sleep(to - site.now());
      const had = common(
        site.whenServers((holders) => site.holder(holders) === holder),
        [{ from, to }],
      );
      const signals = site.client(1).signals.filter((at) => at >= from);
      return { "said ms": Math.min(to, ...signals) - from, "had ms": lengthOf(...had) };
    },
  },
  {
    name: "late-write",
    title: "A holder stalls, a node restarts empty, the next holder writes, and then the first one does.",
    figures: { "late write": "at a resource that refuses older fences" },
    needs: ["fence"],
    losesData: true,
    async play(site) {
      const first = await site.hold(1);
      await site.sleep(site.prng.int(0, 1_000));
      await site.inflict({ do: "restart empty", nodes: [site.anyNode()] });
      await site.sleep(site.ttlMs);
      const next = await site.contend(2, 15_000);
      if (next?.fence === undefined) return { "late write": `none: ${outcome(next)}` };
      return { "late write": Number(first.fence) < next.fence ? "refused" : "ACCEPTED" };
    },
  },
  {
    name: "slow-replies",
    title: "Replies take 0.3 to 0.8 s longer than the TTL.",
    figures: { "gone ms": "how long the lock had been gone when the library returned it" },
    clients: 1,
    uses: ["break connections"],
    async play(site) {
      const delayMs = site.ttlMs + site.prng.int(300, 800);
      for (const proxy of site.proxies(1)) proxy.delay(delayMs, "down");
      const from = site.mark("replies became slow");
      const answer = await site.acquire(1, { waitMs: 5_000, patienceMs: 25_000 });
      const goneAt = site.whenServers((holders) => site.holder(holders) !== undefined).at(-1)?.to ?? from;
      return { outcome: outcome(answer), "gone ms": answer?.ok === true ? answer.at - goneAt : undefined };
    },
  },
  {
    name: "failed-extend",
    title: "All nodes are out of memory during one extension.",
    figures: { "still there": "whether a majority had the lock afterwards" },
    clients: 1,
    ttlMs: 5_000,
    needs: ["extend"],
    async play(site) {
      await site.hold(1);
      await site.sleep(site.prng.int(0, 1_000));
      await site.inflict({ do: "fill memory", nodes: site.nodes });
      const reply = await site.client(1).extend(site.ttlMs);
      await site.inflict({ do: "free memory", nodes: site.nodes });
      await site.sleep(50);
      return {
        extend: outcome(reply, "extended"),
        "still there": site.holder() === undefined ? "NO" : "yes",
      };
    },
  },
  {
    name: "cut-before-the-reply",
    title: "The nodes execute an acquire, and the connections end before the replies.",
    figures: {
      "acquire ms": "from the call to the lock",
      "orphan ms": "how long a lock stayed without a holder",
    },
    clients: 1,
    ttlMs: 10_000,
    uses: ["break connections"],
    disconnects: true,
    async play(site) {
      // The key selects the reply to this request rather than to a heartbeat.
      for (const proxy of site.proxies(1)) proxy.cutBeforeReply(site.world.key);
      site.mark("connections ended before a reply");
      const answer = await site.acquire(1, { waitMs: 15_000 });
      if (answer?.ok === true) return { "acquire ms": elapsedMs(answer), "orphan ms": 0 };
      const from = site.now();
      do await site.sleep(50);
      while (site.now() < from + site.ttlMs + 1_000 && site.samples.at(-1)?.holders.length !== 0);
      const goneAt = site.whenServers((holders) => holders.length > 0).at(-1)?.to ?? from;
      return { "acquire ms": elapsedMs(answer), "orphan ms": Math.max(0, goneAt - from) };
    },
  },
  {
    name: "minority-dead",
    title: "One of three nodes is dead, and a process asks for a free lock.",
    figures: { "acquire ms": "from the call to the lock" },
    clients: 1,
    ttlMs: 5_000,
    needs: ["quorum"],
    disconnects: true,
    isTimed: true,
    async play(site) {
      await site.inflict({ do: "kill", nodes: [site.anyNode()] });
      // The client notices that its connection has ended.
      await site.sleep(100);
      const answer = await site.acquire(1, { waitMs: 15_000 });
      return { "acquire ms": elapsedMs(answer), outcome: outcome(answer) };
    },
  },
  {
    name: "split-vote",
    title: "Two processes ask two nodes at the same time, and each reaches a different node first.",
    figures: { "first ms": "until one of them had the lock" },
    nodes: 2,
    ttlMs: 10_000,
    needs: ["quorum"],
    uses: ["break connections"],
    isTimed: true,
    async play(site) {
      const delayMs = site.prng.int(20, 40);
      site.proxies(1)[1]?.delay(delayMs, "up");
      site.proxies(2)[0]?.delay(delayMs, "up");
      const { answers, first } = await acquireAllAtOnce(site, 20_000);
      return { "first ms": first, outcome: answers.map((answer) => outcome(answer)).join(" / ") };
    },
  },
  {
    name: "clock-back-and-stolen",
    title: "The wall clock of a holder goes back an hour, and its self-extending lock is overwritten.",
    figures: { "signal ms": "from the theft to the library's signal", "commands/s": "on all nodes together" },
    clients: 1,
    needs: ["keep"],
    uses: ["set clocks of clients"],
    isTimed: true,
    async play(site) {
      const { from } = await holdThroughFault(site, {
        do: "step a client's clock",
        clients: [1],
        ms: -HOUR_MS,
      });
      await site.seize(site.nodes, HOUR_MS);
      const commands = await commandsDuring(site, () => site.sleep(6_000));
      return { "signal ms": signalMs(site, from, from), "commands/s": commands / 6 };
    },
  },
  {
    name: "herd",
    title: "Ten processes ask for one lock at the same time, and each releases at once.",
    figures: { "first ms": "until the first had it", "all ms": "until all had it once" },
    nodes: 5,
    clients: 10,
    ttlMs: 10_000,
    isTimed: true,
    async play(site) {
      const before = await site.inspector.requests();
      const { answers, times, first } = await acquireAllAtOnce(site, 30_000);
      const commands = (await site.inspector.requests()) - before;
      return {
        "first ms": first,
        "all ms":
          times.length < answers.length ? `${times.length} of ${answers.length} had it` : Math.max(...times),
        "commands/turn": times.length === 0 ? undefined : commands / times.length,
      };
    },
  },
  {
    name: "hand-over",
    title: "One process releases the lock while another one waits for it, ten times.",
    figures: { "hand-over ms": "from the release to the next lock", "commands/s": "of the waiter, per node" },
    nodes: 5,
    ttlMs: 10_000,
    isTimed: true,
    async play(site) {
      const times: number[] = [];
      let [commands, waitedMs, releasedAt] = [0, 0, 0];
      const releaseAfter = async (holder: number, ms: number): Promise<void> => {
        commands += await commandsDuring(site, () => site.sleep(ms));
        [waitedMs, releasedAt] = [waitedMs + ms, site.now()];
        await site.release(holder);
      };
      await site.hold(1);
      for (let holder = 1; times.length < 10; holder = 3 - holder) {
        const waiting = site.acquire(3 - holder, { waitMs: 15_000 });
        const [answer] = await Promise.all([waiting, releaseAfter(holder, site.prng.int(600, 1_000))]);
        if (answer?.ok !== true) return { "hand-over ms": outcome(answer) };
        times.push(answer.at - releasedAt);
      }
      return {
        "hand-over ms": median(times),
        "commands/s": (1_000 * commands) / waitedMs / site.nodes.length,
      };
    },
  },
];

function elapsedMs(answer: Answer | undefined, from?: number): number | string {
  if (answer === undefined) return "hung";
  return answer.ok === true ? answer.at - (from ?? answer.askedAt) : "refused";
}

function outcome(answer: Pick<Answer, "ok" | "why"> | undefined, success = "acquired"): string {
  if (answer === undefined) return "hung";
  return answer.ok === true
    ? success
    : `refused: ${answer.why?.replace(/chaos:[\w:-]+/, "key").slice(0, 44) ?? ""}`;
}

/** The first signal of client 1 after `since`, counted from `lostAt`: late is positive. */
function signalMs(site: Site, since: number, lostAt: number): number | string {
  if (!site.client(1).can("loss")) return "not promised";
  const signal = site.client(1).signals.find((at) => at >= since);
  return signal === undefined ? "no signal" : signal - lostAt;
}

/** Client 1 holds a self-extending lock when the fault comes. */
async function holdThroughFault(
  site: Site,
  fault: Fault,
): Promise<{ from: number; holder: string | undefined }> {
  await site.hold(1, true);
  await site.sleep(site.prng.int(50, 1_500));
  return { holder: site.holder(), from: await site.inflict(fault) };
}

async function isolateHolder(site: Site, fault: Fault): Promise<Measurements> {
  const { from, holder } = await holdThroughFault(site, fault);
  const answer = await site.contend(2);
  const hasSignal = () => site.client(1).claim === undefined;
  while (!hasSignal() && site.now() < from + site.ttlMs + 10_000) await site.sleep(100);
  const lostAt = site.whenServers((holders) => site.holder(holders) === holder).at(-1)?.to ?? from;
  const kept = hasSignal() ? "signaled, but it kept the lock" : "it kept the lock";
  const isKept = holder !== undefined && site.holder() === holder && answer?.ok !== true;
  return {
    "signal ms": isKept ? kept : signalMs(site, from, lostAt),
    "contender ms": elapsedMs(answer, from),
  };
}

async function acquireAllAtOnce(site: Site, waitMs: number) {
  site.mark(`${site.clients.length} processes asked at once`, "all");
  const turns = site.clients.map(async (client) => {
    const answer = await site.acquire(client, { waitMs });
    if (answer?.ok === true) await site.release(client);
    return answer;
  });
  const answers = await Promise.all(turns);
  const times = answers.map((answer) => elapsedMs(answer)).filter((ms) => typeof ms === "number");
  return { answers, times, first: times.length === 0 ? "hung" : Math.min(...times) };
}

async function commandsDuring(site: Site, wait: () => Promise<void>): Promise<number> {
  const before = await site.inspector.requests();
  await wait();
  return (await site.inspector.requests()) - before;
}
