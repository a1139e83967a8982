/**
 * Scripts that each expose one mistake of a lock. Every step waits for the one before, so a busy machine slows a script down without changing
 * its order. The simplest mistakes come first, because a verdict names the first one that is found.
 */
import { within } from "../machine/wait-for.ts";
import { NotRun } from "../run/world.ts";
import type { Script, Site } from "./site.ts";

const TAKE_OVER = { clients: 3, ttlMs: 3_000 };
const DELETED = "deleted another client's lock";
/** A call is stalled after each of its first commands in turn. */
const COMMANDS_MAX = 3;
/** With its defaults, ioredis retries for 10.5 s before a command fails. */
const AWAY_MS = 13_000;

export const MISTAKES: readonly Script[] = [
  {
    name: "no-fault",
    title: "A process asks for a lock that another one holds, until that lock has expired.",
    async play(site) {
      await site.hold(1);
      await site.contend(2);
      await site.sleep(800);
    },
  },
  {
    name: "asking-stalled",
    title: "A process stalls between the commands of its acquire, and another one takes the lock.",
    mistake: "checked and took the lock in two steps",
    uses: ["break connections"],
    async play(site) {
      for (let commands = 1; commands <= COMMANDS_MAX; commands++) {
        const resume = await stall(site, commands, () => site.contend(1));
        if (resume === undefined) return;
        site.mark("its acquire stalled");
        const isTaken = (await site.contend(2, 700))?.ok === true;
        site.chances.push({ client: "c2", from: site.now() - 700, to: site.now() });
        const asked = resume();
        if (isTaken) await site.sleep(800).then(() => site.release(2));
        await asked;
        await site.release(1);
      }
    },
  },
  {
    name: "late-release",
    title: "A holder releases after its lock has expired and another process has taken it. A third one asks.",
    mistake: DELETED,
    ...TAKE_OVER,
    async play(site) {
      await site.hold(1);
      await takeOver(site);
      site.mark("a late release");
      await challengeAfter(site, site.release(1));
    },
  },
  {
    name: "release-stalled",
    title: "A holder stalls between the commands of its release until another process has the lock.",
    mistake: DELETED,
    ...TAKE_OVER,
    uses: ["break connections"],
    play: (site) => stallEachCommand(site, "its release stalled", () => site.release(1)),
  },
  {
    name: "late-extension",
    title: "A holder extends after another process has taken the lock, then stalls within an extension.",
    mistake: "extended a lock that it no longer held",
    ...TAKE_OVER,
    needs: ["extend"],
    uses: ["break connections"],
    async play(site) {
      const extend = (held?: Sender) => site.client(1).extend(site.ttlMs, held === "node");
      await site.hold(1);
      await takeOver(site);
      site.mark("a late extension");
      await challengeAfter(site, extend());
      await stallEachCommand(site, "its extension stalled", extend);
    },
  },
  {
    name: "holder-sleeps",
    title: "A holder is stopped until another process has the lock. Then it extends, and releases.",
    mistake: "used its lock after it had expired",
    ...TAKE_OVER,
    async play(site) {
      await site.hold(1);
      await site.inflict({ do: "stop", clients: [1] });
      await site.hold(2);
      await site.inflict({ do: "continue", clients: [1] });
      await challengeAfter(
        site,
        site.client(1).can("extend") ? site.client(1).extend(site.ttlMs) : site.sleep(0),
      );
    },
  },
  {
    name: "network-late",
    title: "A holder releases in time, but its requests arrive when another process has the lock.",
    mistake: DELETED,
    ...TAKE_OVER,
    uses: ["break connections"],
    async play(site) {
      const path = { nodes: site.nodes, clients: [1] };
      await site.hold(1);
      await site.inflict({ do: "hold requests", ...path });
      const released = site.release(1);
      released.catch(() => {});
      await takeOver(site);
      await site.inflict({ do: "heal the network", ...path });
      await challengeAfter(site, released);
    },
  },
  {
    name: "holder-killed",
    title: "A holder is killed, and another process asks.",
    figures: { "contender ms": "from the kill to the next lock" },
    async play(site) {
      await site.hold(1, site.client(1).can("keep"));
      await site.sleep(site.prng.int(50, 1_500));
      return killHolder(site);
    },
  },
  {
    name: "killed-while-asking",
    title: "A process is killed between the commands of its acquire, and another one asks.",
    figures: { "contender ms": "from the kill to the next lock" },
    uses: ["break connections"],
    async play(site) {
      await stall(site, 1, () => site.contend(1));
      return killHolder(site);
    },
  },
  {
    name: "far-nodes",
    title: "A process gets at most half of the nodes. Another one, far from these, asks for the rest.",
    mistake: "took the lock without a majority",
    nodes: 4,
    ttlMs: 5_000,
    needs: ["quorum"],
    uses: ["break connections"],
    async play(site) {
      const near = site.nodes.slice(0, site.nodes.length >> 1);
      await site.inflict({ do: "delay", nodes: near, clients: [2], ms: 40 });
      site.mark(`only ${near.length} of ${site.nodes.length} nodes were free`);
      await holdWithout(site, site.nodes.slice(near.length));
      await site.challenge(2, 1);
    },
  },
  {
    name: "cut-off",
    title: "A process asks while it cannot connect to any server.",
    mistake: "granted a lock without reaching a server",
    uses: ["break connections"],
    disconnects: true,
    async play(site) {
      await site.inflict({ do: "refuse connections", nodes: site.nodes, clients: [2] });
      if ((await site.contend(2, AWAY_MS))?.ok === true) await site.challenge(1, 2);
    },
  },
  {
    name: "clock-ahead",
    title: "The wall clock of a process jumps ahead by two TTLs, and it asks for a lock that is held.",
    mistake: "trusted the wall clock of a client",
    ttlMs: 5_000,
    uses: ["set clocks of clients"],
    async play(site) {
      await site.hold(1);
      await site.inflict({ do: "step a client's clock", clients: [2], ms: 2 * site.ttlMs });
      await site.challenge(2, 1);
      for (const client of [2, 1]) if ((await site.contend(client))?.ok === true) await site.release(client);
    },
  },
  {
    name: "node-restarts",
    title: "A node is killed while it has the lock, and comes back with its data.",
    mistake: "lost a lock that the servers had kept",
    ttlMs: 5_000,
    aof: true,
    disconnects: true,
    async play(site) {
      await site.hold(1);
      await site.inflict({ do: "restart", nodes: [1] });
      await site.challenge(2, 1);
    },
  },
  {
    name: "restart-empty",
    title: "A holder has a bare majority. One of its nodes restarts empty at once, and another process asks.",
    mistake: "counted the vote of a node that had lost its data",
    figures: { "contender ms": "until the other process had the lock" },
    ttlMs: 5_000,
    losesData: true,
    disconnects: true,
    async play(site) {
      await holdWithout(site, site.nodes.slice(site.majority.length));
      const until = site.client(1).claim?.until ?? 0;
      await site.sleep(site.prng.int(0, 500) * (site.ttlMs / 5_000));
      await site.inflict({ do: "restart empty", nodes: site.majority.slice(-1) });
      // Clients reconnect.
      await site.sleep(300);
      const from = site.now();
      site.chances.push({ client: "c2", from, to: until });
      const answer = await site.contend(2);
      await site.sleep(until - site.now());
      return { "contender ms": answer?.ok === true ? answer.at - from : "refused" };
    },
  },
];

/** Client 2 takes the lock when that of client 1 has expired. */
async function takeOver(site: Site): Promise<void> {
  const from = site.now() + site.ttlMs;
  if ((await site.contend(2))?.ok === true) return;
  site.chances.push({ client: "c2", from, to: site.now() });
  throw new NotRun("its lock does not expire while its holder lives");
}

/** Client 1 finishes a late call and releases, while client 3 asks for the lock of client 2. Some libraries retry such a call for longer than a TTL. */
async function challengeAfter(site: Site, call: Promise<unknown>): Promise<void> {
  site.chances.push({ client: "c1", from: site.now(), to: site.client(2).claim?.until ?? 0 });
  const released = call.then(() => site.client(1).claim && site.sleep(400).then(() => site.release(1)));
  await within(released, site.ttlMs / 6);
  await Promise.all([released, site.challenge(3, 2)]);
}

async function killHolder(site: Site): Promise<Record<string, number>> {
  const killedAt = await site.inflict({ do: "kill a client", clients: [1] });
  return { "contender ms": (await site.hold(2)).at - killedAt };
}

/** Client 1 takes the lock while these nodes are occupied, or else once they are free again. */
async function holdWithout(site: Site, nodes: readonly number[]): Promise<void> {
  await site.seize(nodes, 60_000);
  const [from, held] = [site.now(), site.hold(1)];
  // A lock may return before its requests have reached the occupied nodes.
  if (await within(held, 1_500)) await site.sleep(200);
  else site.chances.push({ client: "c1", from, to: site.now() });
  await site.seize(nodes, 1);
  await held;
}

async function stallEachCommand(
  site: Site,
  mark: string,
  call: (held: Sender) => Promise<unknown>,
): Promise<void> {
  const stalled = async (commands: number, from: Sender): Promise<boolean> => {
    await site.hold(1);
    const until = site.client(1).claim?.until ?? 0;
    const resume = await stall(site, commands, () => call(from), from);
    if (resume !== undefined) {
      site.chances.push({ client: "c1", from: site.mark(mark), to: until });
      await takeOver(site);
      await challengeAfter(site, resume());
    } else if (site.client(1).claim !== undefined) await site.release(1);
    return resume !== undefined;
  };
  for (let commands = 1; commands <= COMMANDS_MAX; commands++) {
    if (!(await stalled(commands, "node"))) return;
    // A client with a timeout gives up on a late reply, but cannot recall a request that is on its way.
    if (!(await stalled(commands + 1, "client"))) return;
  }
}

type Sender = "node" | "client";

/** Holds back the messages of a call of client 1, from the `count`-th on. Resolves to the function that delivers them; undefined if there were fewer. */
async function stall(
  site: Site,
  count: number,
  call: () => Promise<unknown>,
  from: Sender = "node",
): Promise<(() => Promise<unknown>) | undefined> {
  const caught = site.proxies(1).map(
    (proxy) =>
      new Promise<boolean>((resolve) => {
        let messages = 0;
        const mark = { test: () => ++messages === count };
        proxy.catchNext({ mark, from, keeps: from === "node" ? "down" : "up" }, () => resolve(true));
      }),
  );
  const called = call();
  const resume = (): Promise<unknown> => {
    for (const proxy of site.proxies(1)) proxy.pass();
    return called;
  };
  // A call may return before its first reply: it timed out, or does not wait.
  const ended = called.then(() => site.sleep(count === 1 ? site.ttlMs : 0));
  if ((await Promise.race([...caught, ended])) === true) return resume;
  await resume();
  return undefined;
}
