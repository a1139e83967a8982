/** How a client follows a changing set of Sentinels (M4), in virtual time. */
import { once } from "node:events";

import { describe, expect, test } from "vitest";

import { VirtualClock } from "../../../../lab/sim/virtual-clock.ts";
import type { DialTerms, SentinelAccess, Session } from "../../../../src/redis/connection.ts";
import { Server } from "../../../../src/redis/server.ts";
import type { Sentinels } from "../../../../src/redis/sentinel/sentinels.ts";

const TIMES = { connectTimeoutMs: 1_000, silenceMs: 1_000 };

class FakeSentinel {
  primary = "old";
  epoch = 0;
  /** The others, dead ones included. */
  readonly knows = new Set<FakeSentinel>();
  state: "up" | "hung" | "stopped" = "up";
  refusesLogins = false;
  maySubscribe = true;
  /** The questions that its user may not ask. */
  forbids: readonly string[] = [];
  delayMs = 1;
  readonly sessions = new Set<DialTerms>();
  readonly listeners = new Map<DialTerms, Map<string, (message: string) => void>>();
  readonly host: string;

  constructor(host: string) {
    this.host = host;
  }

  hangUp(): void {
    for (const { ended } of Array.from(this.sessions)) ended("the connection was closed");
  }

  stop(): void {
    this.state = "stopped";
    this.hangUp();
  }

  announce(channel: string): void {
    for (const terms of this.sessions) this.listeners.get(terms)?.get(channel)?.("main");
  }

  reply([, question]: readonly string[]): unknown {
    if (this.forbids.includes(question ?? "")) return undefined;
    if (question === "MYID") return this.host;
    if (question === "GET-MASTER-ADDR-BY-NAME") return [this.primary, "6379"];
    if (question === "SENTINELS")
      return [...this.knows].map(({ host, state }) => {
        const flags = state === "stopped" ? "s_down,sentinel,disconnected" : "sentinel";
        return Object.entries({ ip: host, port: 26379, runid: host, flags }).flat();
      });
    const counts = { "config-epoch": this.epoch, "num-other-sentinels": this.knows.size };
    const address = { ip: this.primary, port: 6379, flags: "master" };
    return Object.entries({ ...address, ...counts, "down-after-milliseconds": 5_000 }).flat();
  }
}

const addressOf = ({ authority }: Server) => (authority as Sentinels).address;

class Site {
  readonly clock = new VirtualClock();
  readonly sentinels = new Map<string, FakeSentinel>();
  readonly unreachable = new Set<string>();

  constructor(hosts: string) {
    for (const host of hosts) this.add(host);
  }

  at(host: string): FakeSentinel {
    return this.sentinels.get(host) as FakeSentinel;
  }

  /** It meets the Sentinels that run, and hears of no dead one. */
  add(host: string): void {
    const added = new FakeSentinel(host);
    for (const other of this.sentinels.values()) {
      if (other.state === "stopped") continue;
      other.knows.add(added);
      added.knows.add(other);
      other.announce("+sentinel");
    }
    this.sentinels.set(host, added);
  }

  reset(hosts: string): void {
    for (const host of hosts) {
      const { knows } = this.at(host);
      for (const other of knows) if (other.state === "stopped") knows.delete(other);
    }
  }

  failOver(hosts: string): void {
    for (const host of hosts) Object.assign(this.at(host), { primary: "new", epoch: 1 });
    for (const host of hosts) this.at(host).announce("+switch-master");
  }

  /** As a NAT does: the open connections stay, and carry nothing. */
  dropSilently(): void {
    for (const { sessions } of this.sentinels.values()) sessions.clear();
  }

  async client(listed: string) {
    const heard: string[] = [];
    const access: SentinelAccess = {
      primaryName: "main",
      settings: () => ({ listed: listed.split("").map((host) => ({ host, port: 26379 })), discovers: true }),
      translated: ({ host, port }) => ({ host, port }),
      open: async (role, { host }, terms) => {
        if (this.unreachable.has(host)) throw new Error("connect ECONNREFUSED");
        return role === "sentinel" ? this.#sessionTo(this.at(host), terms) : this.#sessionToPrimary();
      },
    };
    const user = {
      dialler: { name: "sentinel:main", sentinels: access, open: () => Promise.reject(new Error("unused")) },
      times: TIMES,
      identity: () => "",
      rejoin: () => {},
      diallersByAddress: () => [],
      up: () => heard.push(`up ${addressOf(server)}`),
      down: ({ detail }: { detail: string }) => heard.push(`${server.connection.phase}: ${detail}`),
    };
    const server = new Server(user, this.clock, () => 0, new Map());
    server.join(user);
    const sentinels = server.authority as Sentinels;
    const confirm = async () => {
      const reply = await sentinels.confirm("run");
      return reply.fault === undefined ? { epoch: sentinels.epoch } : reply;
    };
    await this.clock.advance(400);
    return { server, heard, sentinels, confirm: (ms = 2_100) => this.after(ms, confirm()) };
  }

  /** The result, which must come within `ms`. */
  async after<T>(ms: number, result: Promise<T>): Promise<T | "late"> {
    await this.clock.advance(ms);
    return Promise.race([result, Promise.resolve("late" as const)]);
  }

  #later<T>(ms: number, reply: () => T): Promise<T> {
    return new Promise((resolve) => this.clock.at(this.clock.now() + ms, () => resolve(reply())));
  }

  #sessionToPrimary(): Session {
    return { send: () => this.#later(20, () => [0]), subscribe: () => Promise.resolve() };
  }

  #sessionTo(sentinel: FakeSentinel, terms: DialTerms): Session {
    if (sentinel.state === "stopped") throw new Error("connect ECONNREFUSED");
    if (sentinel.refusesLogins) throw new Error("WRONGPASS invalid username-password pair");
    const listeners = new Map<string, (message: string) => void>();
    sentinel.sessions.add(terms);
    sentinel.listeners.set(terms, listeners);
    terms.signal.addEventListener("abort", () => sentinel.sessions.delete(terms));
    const aborted = once(terms.signal, "abort").then(() => Promise.reject(new Error("aborted")));
    return {
      send: (args) =>
        new Promise((resolve, reject) => {
          aborted.catch(reject);
          if (sentinel.state === "up" && sentinel.sessions.has(terms))
            void this.#later(sentinel.delayMs, () => resolve(sentinel.reply(args)));
        }),
      subscribe: (channel, heard) =>
        sentinel.maySubscribe
          ? Promise.resolve(void listeners.set(channel, heard))
          : Promise.reject(new Error("NOPERM")),
    };
  }
}

const faultWith = (text: string) => ({ fault: expect.stringContaining(text) as string });

describe("a first connection", () => {
  test.each([
    ["all are listed", "abc"],
    ["only the stale one is listed", "a"],
  ])("goes to the highest epoch although a stale Sentinel replies first: %s", async (_, listed) => {
    const site = new Site("abc");
    site.failOver("bc");
    site.at("b").delayMs = site.at("c").delayMs = 50;
    expect((await site.client(listed)).heard).toEqual(["up new:6379"]);
  });

  test("starts over without an outage if a later reply names a newer primary", async () => {
    const site = new Site("abc");
    site.failOver("c");
    site.at("c").delayMs = 5;
    expect((await site.client("abc")).heard).toEqual(["up new:6379"]);
  });

  test("waits a quarter of a connect timeout for Sentinels that hang", async () => {
    const site = new Site("abc");
    site.at("b").state = site.at("c").state = "hung";
    expect((await site.client("abc")).heard).toEqual(["up old:6379"]);
  });

  test("names an announced address that it cannot reach, and natMap", async () => {
    const site = new Site("abc");
    for (const host of ["old", "b"]) site.unreachable.add(host);
    const { heard, sentinels } = await site.client("a");
    const advice = "if this client reaches it at another address, map it with natMap)";
    expect(heard.at(-1)).toBe(
      `down: connect ECONNREFUSED (the Sentinels announce old:6379 as the primary; ${advice}`,
    );
    expect(await site.after(10, sentinels.report())).toMatchObject({
      sentinels: [{ isListed: true }, faultWith(`(another Sentinel announced this address; ${advice}`), {}],
    });
  });
});

describe("a failover", () => {
  test("ends the backoff of a connection whose primary has died, and blames no address map", async () => {
    const site = new Site("abc");
    const { server, heard } = await site.client("abc");
    site.unreachable.add("old");
    server.connection.break("the connection was closed");
    await site.clock.advance(20_000);
    expect(heard.at(-1)).toBe("down: connect ECONNREFUSED (the Sentinels announce old:6379 as the primary)");
    const { length } = heard;
    while (heard.length === length) await site.clock.advance(10);
    site.failOver("abc");
    await site.clock.advance(30);
    expect(heard.at(-1)).toBe("up new:6379");
  });

  test("is confirmed soon after a majority knows of it, without announcements", async () => {
    const site = new Site("abc");
    for (const sentinel of site.sentinels.values()) sentinel.maySubscribe = false;
    site.failOver("a");
    const { sentinels } = await site.client("abc");
    const confirmed = sentinels.confirm("run");
    expect(await site.after(300, confirmed)).toBe("late");
    site.failOver("b");
    expect([await site.after(110, confirmed), sentinels.epoch]).toEqual([{}, 1]);
  });

  test.each([100, 60_000])("is followed although all connections were dropped after %d ms", async (ms) => {
    const site = new Site("abc");
    const { server, heard, confirm } = await site.client("abc");
    await site.clock.advance(ms);
    site.dropSilently();
    site.failOver("abc");
    server.connection.break("the connection was closed");
    await site.clock.advance(400);
    expect(heard).toEqual(["up old:6379", "reconnecting: the connection was closed", "up new:6379"]);
    expect(await confirm(10)).toEqual({ epoch: 1 });
  });
});

describe.each([[["MASTER", "MYID"]], [["MASTER", "MYID", "SENTINELS"]], [["MYID"]], [[]]])(
  "a stale Sentinel, if the user may not ask %j,",
  (forbids: string[]) => {
    async function siteWithClient(epoch = 0) {
      const site = new Site("abc");
      for (const each of site.sentinels.values())
        Object.assign(each, { forbids, epoch, maySubscribe: false });
      return { site, ...(await site.client("abc")) };
    }

    test.each([
      ["against two others", "bc", ""],
      ["against one other", "b", "c"],
      ["together with another", "c", ""],
    ])("doesn't hold a client on a dead primary %s", async (_, current, stopped) => {
      const { site, server, heard } = await siteWithClient();
      for (const host of stopped) site.at(host).stop();
      site.failOver(current);
      site.unreachable.add("old");
      server.connection.break("the connection was closed");
      await site.clock.advance(1_000);
      expect(heard.at(-1)).toBe("up new:6379");
      const { length } = heard;
      await site.clock.advance(30_000);
      expect(heard).toHaveLength(length);
    });

    test("doesn't hold a client on a primary that has become a replica", async () => {
      const { site, server, sentinels } = await siteWithClient();
      site.failOver("c");
      // As a locker does with each session to a replica.
      for (let turn = 0; turn < 2 && addressOf(server) !== "new:6379"; turn++) {
        sentinels.noteFailure();
        server.connection.break("it is a replica");
        await site.clock.advance(1_000);
      }
      expect(addressOf(server)).toBe("new:6379");
    });

    test("doesn't hold a client on a dead primary after the others were configured anew", async () => {
      const { site, server, heard } = await siteWithClient(5);
      for (const host of "bc") Object.assign(site.at(host), { primary: "new", epoch: 0 });
      site.unreachable.add("old");
      server.connection.break("the connection was closed");
      await site.clock.advance(1_000);
      expect(heard.at(-1)).toBe("up new:6379");
    });

    test("doesn't end the backoff while both primaries are dead", async () => {
      const { site, server, heard } = await siteWithClient();
      site.failOver("c");
      site.at("c").delayMs = 20;
      for (const host of ["old", "new"]) site.unreachable.add(host);
      server.connection.break("the connection was closed");
      await site.clock.advance(30_000);
      expect(heard.length).toBeLessThan(50);
    });
  },
);

test("a client doesn't return to a lower epoch without a majority, even if the new primary is unreachable (M4)", async () => {
  const site = new Site("abc");
  site.failOver("bc");
  const { server } = await site.client("abc");
  site.at("c").stop();
  site.unreachable.add("new");
  server.connection.break("the connection was closed");
  await site.clock.advance(10_000);
  expect([server.connection.phase, addressOf(server)]).toEqual(["down", "new:6379"]);
});

describe("a changing set", () => {
  test.each([
    ["abc", true],
    ["abc", false],
    ["a", false],
  ])("is followed through two rolling updates (listed: %s, may subscribe: %s)", async (listed, may) => {
    const site = new Site("abc");
    for (const sentinel of site.sentinels.values()) sentinel.maySubscribe = may;
    const [running, idle] = [await site.client(listed), await site.client(listed)];
    for (const [old = "", added = ""] of ["ad", "be", "cf", "dg", "eh", "fi"]) {
      site.add(added);
      site.at(added).maySubscribe = may;
      expect(await running.confirm(), `${added} added`).toEqual({ epoch: 0 });
      site.at(old).stop();
      expect(await running.confirm(), `${old} stopped`).toEqual({ epoch: 0 });
    }
    site.failOver("ghi");
    for (const { confirm, server } of [running, idle, await site.client("g")]) {
      await confirm();
      expect([await confirm(), addressOf(server)]).toEqual([{ epoch: 1 }, "new:6379"]);
    }
  });

  test("names SENTINEL RESET while dead Sentinels outnumber the others, and recovers after it", async () => {
    const site = new Site("abcde");
    const { confirm, sentinels } = await site.client("a");
    for (const host of "cde") site.at(host).stop();
    const fault = faultWith("run SENTINEL RESET main on each remaining Sentinel, one at a time");
    expect(await confirm()).toMatchObject(fault);
    expect(await site.after(10, sentinels.report())).toMatchObject({
      ...fault,
      confirming: 2,
      setSize: 5,
      downAfterMs: 5_000,
      gone: ["c:26379", "d:26379", "e:26379"],
    });
    site.reset("ab");
    expect(await confirm(5_000)).toMatchObject(faultWith("2 of 5 Sentinels"));
    expect(await confirm()).toEqual({ epoch: 0 });
  });

  test("names the list if it outnumbers the Sentinels that are left", async () => {
    const site = new Site("abc");
    const { confirm } = await site.client("abc");
    for (const host of "bc") site.at(host).stop();
    site.reset("a");
    await site.clock.advance(5_000);
    expect(await confirm()).toMatchObject(faultWith("this node lists 3 Sentinels"));
  });

  test("advises no reset if only this client is cut off", async () => {
    const site = new Site("abc");
    const { confirm } = await site.client("abc");
    for (const host of "bc") site.unreachable.add(host);
    for (const host of "bc") site.at(host).hangUp();
    const found = await confirm();
    expect(found).toMatchObject(faultWith("1 of 3 Sentinels"));
    expect(found).not.toMatchObject(faultWith("RESET"));
  });

  test("gives no majority to a cut-off Sentinel and one newcomer", async () => {
    const site = new Site("abc");
    const { confirm } = await site.client("a");
    for (const host of "bc") site.at(host).stop();
    site.add("d");
    await site.clock.advance(60_000);
    expect(await confirm()).toMatchObject(faultWith("2 of 4 Sentinels"));
  });

  test("doesn't believe a Sentinel that has just been reset, and counts only itself", async () => {
    const site = new Site("abc");
    const { confirm } = await site.client("a");
    await site.clock.advance(60_000);
    site.at("a").knows.clear();
    site.at("b").state = site.at("c").state = "hung";
    expect(await confirm()).toMatchObject(faultWith("1 of 3 Sentinels"));
  });
});

test("working connections stay while the Sentinels refuse new logins", async () => {
  const site = new Site("abc");
  const { confirm, heard } = await site.client("abc");
  for (const sentinel of site.sentinels.values()) sentinel.refusesLogins = true;
  for (let round = 0; round < 10; round++) expect(await confirm()).toEqual({ epoch: 0 });
  expect(heard).toEqual(["up old:6379"]);
});

test("close() ends every connection", async () => {
  const site = new Site("abc");
  const { server, sentinels } = await site.client("a");
  site.at("b").state = site.at("c").state = "hung";
  void sentinels.confirm("run");
  await site.after(5_000, server.close());
  expect([...site.sentinels.values()].map(({ sessions }) => sessions.size)).toEqual([0, 0, 0]);
});
