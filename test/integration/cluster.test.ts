/** A real Redis Cluster under contention, while masters die, hang and fail over, and slots move. */
import slotOf from "cluster-key-slot";
import { Cluster, Redis } from "ioredis";
import { Redis as Valkey } from "iovalkey";
import { createClient, createCluster } from "redis5";
import * as redis6 from "redis";
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";

import { iovalkey } from "../../src/integrations/clients/iovalkey.ts";
import { nodeRedis, nodeRedisCluster } from "../../src/integrations/clients/node-redis.ts";
import { type ClusterOptions, createLocker, type Lease, type Locker } from "../../src/index.ts";
import { sleep, waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { startCluster } from "../../lab/chaos/servers/cluster.ts";
import { clockShimUnavailable } from "../../lab/chaos/servers/node-clock.ts";
import { type RedisCluster, startRedisCluster } from "../../lab/chaos/servers/redis-cluster.ts";
import type { ServerNode } from "../../lab/chaos/servers/server-node.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { runCli } from "../harness/cli.ts";
import { type Contest, startContest } from "../harness/contest.ts";
import { failure } from "../harness/failure.ts";
import { PATIENT } from "../harness/patient.ts";
import { releaseToWaiter } from "../harness/notices.ts";
import { untilWaitedFor } from "../harness/modes.ts";

/** For contests, which wait out expiries and quarantines. A stall only costs them a turn. */
const CONTENDER = { ttlMs: 1_500, nodeTimeoutMs: 300 } as const;
/** For calls that fail only after a timeout, since their slot is never admitted. */
const HASTY = { nodeTimeoutMs: 2_000, connectTimeoutMs: 2_000 };
/** One on each master of a new cluster. */
const KEYS = ["b", "c", "a"];

/** The options of a cluster client that node-redis 5 and 6 share. */
interface NodeRedisPlan {
  readonly rootNodes: { url: string }[];
  readonly defaults: { username: string; password: string };
  readonly nodeAddressMap: (address: string) => { host: string; port: number };
}

const cleanUp = afterEachTest();
let cluster: RedisCluster;

/** For tests that share a cluster and its failovers, whose quarantines would outlast them. */
function client(options: Partial<ClusterOptions> = {}): Promise<Locker> {
  return readyLocker({ ...PATIENT, restartGuard: "trust", waitMs: Infinity, ...options });
}

async function readyLocker(options: Partial<ClusterOptions>): Promise<Locker> {
  const locker = createLocker({ mode: "cluster", nodes: cluster.urls, ...options });
  cleanUp(() => locker.close({ withinMs: 0 }));
  await locker.ready({ timeoutMs: Infinity });
  return locker;
}

async function ownerOf(key: string): Promise<ServerNode> {
  const owner = await cluster.ownerOf(slotOf(key));
  if (owner === undefined) throw new Error(`no master serves ${key}`);
  return owner;
}

/** CLUSTER SLOTS omits a replica that isn't known to have copied anything. */
async function untilAllReplicasAreListed(): Promise<void> {
  for (const key of KEYS) await (await ownerOf(key)).cli("SET", `{${key}}:written`, "1");
  const listsAll = async (node: ServerNode) => {
    const words = String(await node.cli("CLUSTER", "SLOTS")).split(",");
    return cluster.nodes.every(({ port }) => words.includes(String(port)));
  };
  await waitFor(async () => (await Promise.all(cluster.nodes.map(listsAll))).every(Boolean), {
    what: "every server lists every replica",
  });
}

/** Waits until every key is locked again, several times. */
async function goesOn({ turns }: Contest): Promise<void> {
  const before = new Map(turns);
  await waitFor(() => KEYS.every((key) => (turns.get(key) ?? 0) >= (before.get(key) ?? 0) + 5), {
    what: "every key is locked again",
  });
}

describe("cluster with restartGuard strict", () => {
  beforeAll(async () => {
    cluster = await startRedisCluster();
    await using operator = createLocker({ mode: "cluster", nodes: cluster.urls });
    await operator.init();
  });
  afterAll(() => cluster.stop());
  afterEach(async () => {
    for (const node of cluster.nodes) if (node.state === "dead") await node.start();
    await cluster.healthy();
  });

  test("an automatically extended lease outlives the election of its slot's next primary, beside a waiting rival", async () => {
    // The lease must bridge the election and the new primary's admission.
    const options = { ttlMs: 20_000 };
    const [mine, theirs] = [await readyLocker(options), await readyLocker(options)];
    const old = await ownerOf("a");
    const successor = await cluster.replicaOf(old);
    await untilAllReplicasAreListed();
    const lease = await mine.acquire("a", { autoExtend: true });
    let next: Lease | undefined;
    const rival = theirs.acquire("a", { waitMs: Infinity }).then((granted) => (next = granted));
    rival.catch(() => {}); // If an expectation fails, closing the locker ends it.
    await untilWaitedFor(lease);

    await old.kill();
    // Only after the quarantine could the rival get a free key. That is later than the end of the old primary's last grant.
    const states = new Set<string | undefined>();
    const isPastQuarantine = async () => {
      const state = (await theirs.inspect("a")).nodes[0]?.state;
      lease.assertHeld();
      states.add(state);
      return states.has("quarantined") && state === "admitted";
    };
    await waitFor(isPastQuarantine, { what: "the quarantine ends", pollMs: 250, timeoutMs: 120_000 });
    expect(await successor.cli("GET", "a")).toBe(lease.holder);
    expect(await theirs.tryAcquire("a")).toBeUndefined();
    expect([lease.isHeld(), lease.signal.aborted, next]).toEqual([true, false, undefined]);
    expect(await lease.release()).toMatchObject({ outcome: "released" });
    expect((await rival).fence).toBeGreaterThan(lease.fence);
    await next?.release();
  });

  const FAULTS: readonly (readonly [string, (contest: Contest) => Promise<unknown>])[] = [
    ["a master is killed and a replica is elected", async () => (await ownerOf("a")).kill()],
    [
      "a paused master resumes after its successor has left quarantine",
      async (contest) => {
        const owner = await ownerOf("a");
        owner.pause();
        await waitFor(async () => (await cluster.ownerOf(slotOf("a"))) !== undefined, {
          what: "an election",
        });
        await goesOn(contest);
        owner.resume();
        await waitFor(async () => (await cluster.masterOf(owner)) !== owner, {
          what: "the old master follows",
        });
      },
    ],
    [
      "an operator triggers a failover",
      async () => {
        const owner = await ownerOf("a");
        await cluster.failOverTo(await cluster.replicaOf(owner));
      },
    ],
    [
      "a slot moves while its keys are locked",
      async () => {
        const [from, to] = [await ownerOf("a"), await ownerOf("b")];
        await cluster.moveSlot(slotOf("a"), to);
        await cluster.moveSlot(slotOf("a"), from);
      },
    ],
    [
      "the whole cluster restarts without its data",
      async () => {
        await Promise.all(cluster.nodes.map((node) => node.kill()));
        await Promise.all(cluster.nodes.map((node) => node.start()));
      },
    ],
  ];

  test.each(FAULTS)("a strict cluster lock stays exclusive when %s", async (_, harm) => {
    const lockers = await Promise.all([1, 2, 3].map(() => readyLocker(CONTENDER)));
    const contest = startContest(lockers, KEYS);
    await goesOn(contest);
    await harm(contest);
    await goesOn(contest);
    // Every lease from before now ends while the clients still contend.
    await sleep(CONTENDER.ttlMs);
    expect(await contest.stop()).toEqual([]);
  });
});

describe.skipIf(clockShimUnavailable())("cluster with restartGuard strict and seconds of clock skew", () => {
  /** For the masters, then for their replicas. */
  const AHEAD_MS = [4_000, -3_000, 0, -4_000, 3_000, 1_000];

  beforeAll(async () => {
    cluster = await startRedisCluster({ clockShim: true });
    cluster.nodes.forEach(({ clock }, index) => clock?.step(AHEAD_MS[index] ?? 0));
    await using operator = createLocker({ mode: "cluster", nodes: cluster.urls });
    await operator.init();
  });
  afterAll(() => cluster.stop());

  test("stays exclusive under clock skew through a failover, slot migrations and a master crash", async () => {
    const lockers = await Promise.all([1, 2, 3].map(() => readyLocker(CONTENDER)));
    const contest = startContest(lockers, KEYS);
    await goesOn(contest);
    await cluster.failOverTo(await cluster.replicaOf(await ownerOf("a")));
    await goesOn(contest);
    const from = await ownerOf("a");
    await cluster.moveSlot(slotOf("a"), await ownerOf("b"));
    await goesOn(contest);
    await cluster.moveSlot(slotOf("a"), from);
    await goesOn(contest);
    await (await ownerOf("b")).kill();
    await goesOn(contest);
    expect(await contest.stop()).toEqual([]);
  });
});

describe("cluster with restartGuard trust", () => {
  beforeAll(async () => void (cluster = await startRedisCluster()));
  afterAll(() => cluster.stop());

  test("a lease stays valid and exclusive when its slot migrates to another master", async () => {
    const options = { ttlMs: 20_000, nodeTimeoutMs: 5_000 };
    let extensions = 0;
    const mine = await client({
      ...options,
      observer: ({ type }) => {
        if (type === "extended") extensions++;
      },
    });
    const theirs = await client(options);
    const lease = await mine.acquire("a", { autoExtend: true });
    const [from, to] = [await ownerOf("a"), await ownerOf("b")];
    // The other tests need the slot where it was.
    cleanUp(async () => {
      if ((await ownerOf("a")) !== from) await cluster.moveSlot(slotOf("a"), from);
    });
    await cluster.moveSlot(slotOf("a"), to, () => lease.extend());
    expect(await theirs.tryAcquire("a")).toBeUndefined();
    const before = extensions;
    await waitFor(() => extensions > before, { what: "an automatic extension at the new master" });
    expect(lease.isHeld()).toBe(true);
    expect(await lease.verify()).toBe("held");
    await cluster.moveSlot(slotOf("a"), from);
    expect(await lease.release()).toMatchObject({ outcome: "released" });
    const next = await theirs.tryAcquire("a");
    expect(next?.fence).toBeGreaterThan(lease.fence);
    await next?.release();
  });

  test("grants no lock while its slot is migrating, and grants it once the migration ends", async () => {
    const locker = await client(HASTY);
    const before = await locker.using("a", ({ fence }) => fence);
    const [from, to] = [await ownerOf("a"), await ownerOf("b")];
    let waiting: Promise<number> | undefined;
    await cluster.moveSlot(slotOf("a"), to, async () => {
      const outcome = await locker.attempt("a", { waitMs: 1 });
      expect(outcome).toMatchObject({ outcome: "unknown" });
      expect("error" in outcome ? outcome.error.message : "").toContain(
        "being moved to another server of the cluster",
      );
      waiting = locker.using("a", ({ fence }) => fence);
    });
    expect(await waiting).toBeGreaterThan(before);
    await cluster.moveSlot(slotOf("a"), from);
  });

  test("with waitReplicas: 1, a lock survives the crash of its master", async () => {
    const [mine, theirs] = [await client({ waitReplicas: 1 }), await client()];
    const owner = await ownerOf("a");
    await cluster.replicaOf(owner);
    const lease = await mine.acquire("a");
    await owner.kill();
    let outcome = await theirs.attempt("a", { waitMs: 1 });
    await waitFor(async () => (outcome = await theirs.attempt("a", { waitMs: 1 })).outcome !== "unknown", {
      what: "another master answers",
    });
    expect(outcome).toMatchObject({ outcome: "held", owner: lease.owner });
    expect(lease.isHeld()).toBe(true);
    await lease.release();
    await owner.start();
    await cluster.healthy();
  });

  test("verify() follows a cluster failover", async () => {
    const [mine, theirs] = [await client(), await client()];
    const lease = await mine.acquire("a");
    await cluster.failOverTo(await cluster.replicaOf(await ownerOf("a")));
    let answer: string = "unknown";
    const isKnown = async () => (answer = await theirs.verify(lease)) !== "unknown";
    await waitFor(isKnown, { what: "the new master answers" });
    expect(answer).toBe("held");
    await lease.release();
    // The release of a lock whose master has just changed may end in the background.
    await waitFor(async () => (await isKnown()) && answer === "gone", {
      what: "it is gone from the new master",
    });
    await cluster.healthy();
  });

  test("init() returns while most masters hang, and reports nodes that weren't admitted", async () => {
    const [b, c] = [await ownerOf("b"), await ownerOf("c")];
    const operator = createLocker({
      mode: "cluster",
      nodes: cluster.urls,
      restartGuard: "strict",
      connectTimeoutMs: 500,
    });
    cleanUp(() => operator.close({ withinMs: 0 }));
    for (const owner of [b, c]) owner.pause();
    const states = await operator.init();
    for (const owner of [b, c]) owner.resume();
    expect(states.filter(({ state }) => state !== "admitted").length).toBeGreaterThan(0);
    await cluster.healthy();
  });

  test("init() resolves if the locker is closed while it runs", async () => {
    const operator = await client();
    const states = operator.init();
    await operator.close({ withinMs: 0 });
    expect(await states).toHaveLength(3);
  });

  test("rejects keys in different hash slots, and suggests a hash tag", async () => {
    const locker = await client();
    expect((await failure(locker.acquire(["a", "b"]))).message).toBe(
      'keys must be in one hash slot of the cluster ("a" is in slot 15495, "b" in 3300); a common {tag} in them keeps keys together, such as "{order:42}:a" and "{order:42}:b", got 2; code: OPTION_RANGE',
    );
    expect(await locker.using(["{order:42}:a", "{order:42}:b"], ({ keys }) => keys)).toHaveLength(2);
  });

  test("computes the same hash slots as CLUSTER KEYSLOT", async () => {
    const node = await ownerOf("a");
    const keys = ["a{b", "käse", "😀{ä}", "}{a}", "{{a}}", "{a}{b}", "x{a}:y", "123456789"];
    const theirs = await node.connected((redis) =>
      Promise.all(keys.map((key) => redis.cluster("KEYSLOT", key))),
    );
    const locker = await client();
    const errors = await Promise.all(keys.map((key) => failure(locker.acquire([key, "b"]))));
    expect(errors.map(({ message }) => Number(/is in slot (\d+)/.exec(message)?.[1]))).toEqual(theirs);
  });

  test("a waiter is notified of a release on any master", async () => {
    const [mine, theirs] = [await client(), await client()];
    for (const key of KEYS) {
      const lease = await mine.acquire(key);
      const waiting = theirs.acquire(key);
      await (await releaseToWaiter(lease, theirs, waiting)).release();
    }
  });

  test("takes the seeds and options from an ioredis Cluster client", async () => {
    const redis = new Cluster(
      cluster.nodes.slice(0, 2).map(({ host, port }) => ({ host, port })),
      { lazyConnect: true, redisOptions: { keyPrefix: "app:" } },
    );
    const locker = await client({ nodes: [redis] });
    const lease = await locker.acquire("x");
    expect(await (await ownerOf("app:x")).cli("GET", "app:x")).toBe(lease.holder);
    await lease.release();
    expect(redis.status).toBe("wait");
  });

  test.each<[string, (options: NodeRedisPlan) => ClusterOptions["nodes"]]>([
    ["5", (options) => nodeRedisCluster(createCluster(options), createClient)],
    ["6", (options) => nodeRedisCluster(redis6.createCluster(options), redis6.createClient)],
  ])("takes the seeds and options from a node-redis %s cluster client", async (_, nodesOf) => {
    const user = ["app", "on", ">secret", "~*", "&*", "+@all"];
    await Promise.all(cluster.nodes.map((node) => node.cli("ACL", "SETUSER", ...user)));
    const nodes = nodesOf({
      rootNodes: cluster.urls.slice(0, 2).map((url) => ({ url })),
      defaults: { username: "app", password: "secret" },
      nodeAddressMap: (address) => ({ host: "localhost", port: Number(address.split(":")[1]) }),
    });
    const locker = await client({ nodes });
    for (const key of KEYS) {
      const lease = await locker.acquire(key);
      const owner = await ownerOf(key);
      expect(await owner.cli("GET", key)).toBe(lease.holder);
      expect(await owner.cli("CLIENT", "LIST")).toMatch(/ user=app /);
      await lease.release();
    }
    expect(locker.nodes().map(({ node }) => node)).toContain(`localhost:${(await ownerOf("a")).port}`);
  });

  test("a wrong password ends a call with its remedy, and locks follow the repair", async () => {
    const nodes = cluster.urls.map((url) => url.replace("//", "//latecomer:secret@"));
    await using locker = createLocker({ mode: "cluster", nodes, restartGuard: "trust" });
    const { message } = await failure(locker.acquire("late", { waitMs: Infinity }));
    expect(message).toMatch(/waiting will not help[^]*WRONGPASS.*check the username and the password/);
    for (const node of cluster.nodes)
      await node.cli("ACL", "SETUSER", "latecomer", "on", ">secret", "~*", "&*", "+@all");
    await waitFor(() => locker.nodes().every(({ state }) => state === "admitted"), {
      what: "the logins pass",
    });
    expect(await locker.using("late", () => "granted")).toBe("granted");
  });

  test("a call for a new slot waits while credentials that have worked are refused", async () => {
    const onAll = (...command: [string, ...string[]]) =>
      Promise.all(cluster.nodes.map((node) => node.cli(...command)));
    await onAll("ACL", "SETUSER", "rotating", "on", ">old", "~*", "&*", "+@all");
    const locker = await client({
      ...HASTY,
      nodes: cluster.urls.map((url) => url.replace("//", "//rotating:old@")),
    });
    await onAll("ACL", "SETUSER", "rotating", "<old", ">new");
    await onAll("CLIENT", "KILL", "USER", "rotating");
    const isRefused = ({ detail }: { detail: string }) => detail.includes("WRONGPASS");
    await waitFor(() => locker.nodes().every(isRefused), { what: "every login has been refused" });
    const { message } = await failure(locker.acquire("never used", { waitMs: 2_500 }));
    expect(message).toContain("WRONGPASS");
    expect(message).not.toContain("waiting will not help");
  });

  test("a call waits while only its master refuses the credentials, and gets the lock after a failover", async () => {
    const owner = await ownerOf("a");
    for (const node of cluster.nodes.filter((each) => each !== owner))
      await node.cli("ACL", "SETUSER", "partial", "on", ">secret", "~*", "&*", "+@all");
    await untilAllReplicasAreListed();
    const nodes = cluster.urls.map((url) => url.replace("//", "//partial:secret@"));
    await using locker = createLocker({
      mode: "cluster",
      nodes,
      ...PATIENT,
      ...HASTY,
      restartGuard: "trust",
    });
    const { message } = await failure(locker.acquire("a", { waitMs: 2_500 }));
    expect(message).toMatch(/WRONGPASS.*check the username and the password/);
    expect(message).not.toContain("waiting will not help");
    const replica = await cluster.replicaOf(owner);
    const [outcome] = await Promise.all([
      locker.using("a", { waitMs: Infinity }, () => "granted"),
      cluster.failOverTo(replica),
    ]);
    expect(outcome).toBe("granted");
  });

  test.each<[string, (accepting: ServerNode) => readonly string[]]>([
    ["every server", () => cluster.urls],
    ["another master", ({ url }) => [url]],
    ["another master's host name", ({ port }) => [`redis://localhost:${port}`]],
  ])(
    "calls fail at once if a master and its replica refuse the credentials, with %s as seed",
    async (_, seedsOf) => {
      const [owner, accepting] = [await ownerOf("a"), await ownerOf("b")];
      expect(accepting).not.toBe(owner);
      const user = `only-at-${accepting.port}`;
      await accepting.cli("ACL", "SETUSER", user, "on", ">secret", "~*", "&*", "+@all");
      await untilAllReplicasAreListed();
      const nodes = seedsOf(accepting).map((url) => url.replace("//", `//${user}:secret@`));
      await using locker = createLocker({ mode: "cluster", nodes, ...PATIENT, restartGuard: "trust" });
      const { message } = await failure(locker.acquire("a", { waitMs: Infinity }));
      expect(message).toMatch(/waiting will not help[^]*WRONGPASS/);
      expect((await failure(locker.ready({ timeoutMs: Infinity }))).message).toContain("WRONGPASS");
    },
  );

  test("a locker closes its connections to the replicas among its seeds", async () => {
    await untilAllReplicasAreListed();
    for (const node of cluster.nodes)
      await node.cli("ACL", "SETUSER", "counted", "on", ">secret", "~*", "&*", "+@all");
    const replica = await cluster.replicaOf(await ownerOf("a"));
    await client({ nodes: [replica.url.replace("//", "//counted:secret@")] });
    await waitFor(async () => !String(await replica.cli("CLIENT", "LIST")).includes(" user=counted "), {
      what: "the replica has no connection from the locker",
    });
  });

  test.each([
    ["node-redis", (url: string) => nodeRedis(createClient({ url }))],
    ["iovalkey", (url: string) => iovalkey(new Valkey(url, { lazyConnect: true }))],
  ])("discovers all cluster masters from a single %s client", async (_, nodeOf) => {
    const [url = ""] = cluster.urls;
    const locker = await client({ nodes: [nodeOf(url)] });
    for (const key of KEYS) expect(await locker.using(key, ({ fence }) => fence)).toBeGreaterThan(0);
    expect(
      locker
        .nodes()
        .map(({ node }) => node)
        .toSorted(),
    ).toEqual(
      (await client())
        .nodes()
        .map(({ node }) => node)
        .toSorted(),
    );
  });

  test.each<[string, (urls: string[]) => ClusterOptions["nodes"]]>([
    ["ioredis", ([url = ""]) => [new Redis(url, { lazyConnect: true })]],
    ["ioredis Cluster", (urls) => [new Cluster(urls, { lazyConnect: true })]],
    ["node-redis", ([url = ""]) => [nodeRedis(createClient({ url }))]],
    [
      "node-redis cluster",
      (urls) => nodeRedisCluster(createCluster({ rootNodes: urls.map((url) => ({ url })) }), createClient),
    ],
    ["iovalkey", ([url = ""]) => [iovalkey(new Valkey(url, { lazyConnect: true }))]],
  ])("follows cluster failovers with the %s client", async (_, nodesOf) => {
    const seed = await ownerOf("b");
    const locker = await client({ nodes: nodesOf([seed.url]) });
    for (const key of ["a", "c", "a"]) {
      await cluster.failOverTo(await cluster.replicaOf(await ownerOf(key)));
      await locker.using(key, () => {});
    }
  });

  test("list, inspect, doctor and release cover every master of a cluster", async () => {
    const [mine, theirs] = [await client({ owner: "web-1" }), await client({ owner: "web-2" })];
    const leases = await Promise.all(KEYS.map((key) => mine.acquire(key)));
    const waiting = theirs.acquire("a");
    waiting.catch(() => {});
    await untilWaitedFor(leases[KEYS.indexOf("a")]!);
    const env = {
      HOLDFAST_NODES: cluster.urls.join(","),
      HOLDFAST_MODE: "cluster",
      HOLDFAST_RESTART_GUARD: "trust",
    };
    const list = await runCli(["list", "--json", "--sort", "key"], env);
    expect([list.code, list.err]).toEqual([0, ""]);
    const { complete, nodes, locks } = JSON.parse(list.out) as {
      readonly complete: boolean;
      readonly nodes: readonly { readonly state: string }[];
      readonly locks: readonly { readonly key: string; readonly owner: string; readonly waiting: number }[];
    };
    expect([complete, nodes.map(({ state }) => state)]).toEqual([true, ["admitted", "admitted", "admitted"]]);
    expect(locks.map(({ key, owner, waiting: line }) => [key, owner, line])).toEqual([
      ["a", "web-1", 1],
      ["b", "web-1", 0],
      ["c", "web-1", 0],
    ]);
    const inspected = await runCli(["inspect", "a"], env);
    expect(inspected.out).toMatch(/^a {2}held by web-1#[^]*web-2/);
    const doctor = await runCli(["doctor"], env);
    expect(doctor.out).not.toContain("FAIL");
    expect([doctor.code, doctor.out.match(/granted and released a lock in/g)?.length]).toEqual([0, 3]);
    const released = await runCli(["release", "b", "--force", "--yes"], env);
    expect([released.code, (await mine.inspect("b")).state]).toEqual([0, "free"]);
    await Promise.all(leases.map((lease) => lease.release()));
    await (await waiting).release();
  });

  test("names the right mode if single mode is used on a cluster, or cluster mode on a standalone server", async () => {
    const single = createLocker({ mode: "single", nodes: cluster.urls.slice(0, 1) });
    cleanUp(() => single.close());
    expect((await failure(single.ready())).message).toContain('give mode: "cluster"');
    await using alone = await startCluster(1);
    const wrong = createLocker({ mode: "cluster", nodes: alone.urls });
    cleanUp(() => wrong.close());
    expect((await failure(wrong.ready())).message).toMatch(
      /does not run in cluster mode; for one server give mode: "single"/,
    );
    expect((await failure(wrong.acquire("a"))).message).toMatch(/does not run in cluster mode/);
  });
});
