/** The short programs of the guides keep their promises through a killed holder and a restart. */
import { test } from "vitest";

import { waitFor } from "../../../lab/chaos/machine/wait-for.ts";
import { startCluster } from "../../../lab/chaos/servers/cluster.ts";
import { deployGuide, type Deployment, type Machine } from "../../harness/guide.ts";
import { besidesTimeouts, callThroughFaults, isAscending, notDoneOnce, overlapsIn } from "./calls.ts";
import { createLocker } from "../../../src/index.ts";

test.concurrent(
  "skip-if-held: cleanups never overlap, and a call reports what it did",
  async ({ expect }) => {
    let runs = 0;
    const deleteOldRows = (machine: Machine) => site.work(machine).then(() => ++runs);
    await using site: Deployment = await deployGuide("guides/skip-if-held.ts", { stubs: { deleteOldRows } });
    const { results, errors } = await callThroughFaults(site, (machine) => machine.run("cleanUp()"));
    expect([errors, overlapsIn(site)]).toEqual([[], []]);
    const reports = Array.from({ length: runs }, (_, run) => `${run + 1} rows deleted`);
    expect(new Set(results.values())).toEqual(new Set([...reports, "Another process is cleaning up."]));
  },
);

test.concurrent(
  "semaphores: every order is placed once, one at a time on five accounts",
  async ({ expect }) => {
    const done: number[] = [];
    const callPartner = (machine: Machine, account: string, article: number) =>
      site.work(machine, account, 50).then(() => done.push(article));
    await using site: Deployment = await deployGuide("guides/semaphore.ts", { stubs: { callPartner } });
    const calls = await callThroughFaults(site, (machine, number) => machine.run(`order(${number})`), 5);
    expect([calls.errors, overlapsIn(site), notDoneOnce(calls, done)]).toEqual([[], [], []]);
    expect([...site.mostAtOnce.keys()].toSorted()).toEqual([0, 1, 2, 3, 4].map((slot) => `account-${slot}`));
  },
);

test.concurrent("read-write-locks: readers share the index, and never meet a writer", async ({ expect }) => {
  const fences: number[] = [];
  const faults: string[] = [];
  let writer: Machine | undefined;
  const read = async (machine: Machine, fence?: number) => {
    const before = fence ?? fences.at(-1);
    if (writer?.isKilled === false) faults.push("a read began during a write");
    await site.work(machine, "read");
    if (fences.at(-1) !== before) faults.push("a write began during a read, or before the check");
  };
  const stubs = {
    readIndex: (machine: Machine) => read(machine),
    checkIndex: read,
    async writeIndex(machine: Machine, fence: number) {
      fences.push(fence);
      writer = machine;
      await site.work(machine, "write");
      writer = undefined;
    },
  };
  await using site: Deployment = await deployGuide("guides/read-write.ts", { stubs });
  const { errors } = await callThroughFaults(site, (machine, number) =>
    machine.run(number % 4 === 0 ? "rebuild()" : 'search("word")'),
  );
  expect([errors, faults, overlapsIn(site), isAscending(fences)]).toEqual([[], [], ["read"], true]);
});

test.concurrent("nested-locks: no other call comes between the steps of a shipment", async ({ expect }) => {
  const fences: number[] = [];
  const shipped: boolean[] = [];
  const stubs = {
    reserveStock: (machine: Machine, _: number, fence: number) => (fences.push(fence), site.work(machine)),
    sendParcel: (machine: Machine, _: number, fence: number) =>
      site.work(machine).then(() => shipped.push(fences.at(-1) === fence)),
  };
  await using site: Deployment = await deployGuide("guides/nested.ts", { stubs });
  const calls = await callThroughFaults(site, (machine, number) =>
    machine.run(number % 2 === 0 ? "ship(7)" : "reserve(7)"),
  );
  expect([besidesTimeouts(calls), overlapsIn(site), isAscending(fences)]).toEqual([[], [], true]);
  expect(new Set(shipped)).toEqual(new Set([true]));
});

test.concurrent("early-return: every article is saved once, one at a time", async ({ expect }) => {
  const done: number[] = [];
  const saveArticle = (machine: Machine, _: number, article: number) =>
    site.work(machine).then(() => done.push(article));
  await using site: Deployment = await deployGuide("guides/early-return.ts", { stubs: { saveArticle } });
  const calls = await callThroughFaults(site, (machine, number) => machine.run(`addToCart(7, ${number})`));
  expect([besidesTimeouts(calls), overlapsIn(site), notDoneOnce(calls, done)]).toEqual([[], [], []]);
});

test.concurrent("move-a-lease: another process works under the lease, and alone", async ({ expect }) => {
  const fences: number[] = [];
  const storeUpload = (machine: Machine, _: number, fence: number) => (
    fences.push(fence),
    site.work(machine)
  );
  await using site: Deployment = await deployGuide("guides/move-a-lease.ts", { stubs: { storeUpload } });
  const [sender] = site.start() as [Machine];
  const calls = await callThroughFaults(
    site,
    async (receiver) => {
      const message = await sender.run<string>("beginUpload(9)");
      await receiver.run(`finishUpload(9, ${JSON.stringify(message)})`);
      return (JSON.parse(message) as { fence: number }).fence;
    },
    1,
  );
  expect([besidesTimeouts(calls), overlapsIn(site), isAscending(fences)]).toEqual([[], [], true]);
  expect(fences).toEqual(expect.arrayContaining([...calls.results.values()]));
  expect(new Set(fences).size).toBe(fences.length);
});

test.concurrent(
  "cache-stampedes: every request is answered, and a price is computed once",
  async ({ expect }) => {
    await using cache = await startCluster(1);
    const asked: string[] = [];
    const askSupplier = async (machine: Machine, article: string) => {
      await site.work(machine, article, 100);
      return `price ${asked.push(article)}`;
    };
    const options = { stubs: { askSupplier }, env: { CACHE_URL: cache.urls[0] ?? "" } };
    await using site: Deployment = await deployGuide("guides/cache.ts", options);
    // All ask for the first article without a price.
    const { errors, results } = await callThroughFaults(
      site,
      async (machine) => {
        const article = asked.length + 1;
        return (await machine.run(`priceOf(${article})`)) === `price ${article}`;
      },
      10,
    );
    expect([errors, overlapsIn(site), new Set(results.values())]).toEqual([[], [], new Set([true])]);
    expect(new Set(asked).size).toBe(asked.length);
  },
);

test.concurrent("streams: no other export comes between the pages of one", async ({ expect }) => {
  const fences: number[] = [];
  const exportPage = (machine: Machine, page: number, fence: number) => (
    fences.push(fence),
    site.work(machine).then(() => page)
  );
  await using site: Deployment = await deployGuide("guides/pages.ts", { stubs: { exportPage } });
  const calls = await callThroughFaults(site, (machine) =>
    machine.run("(async (all) => { for await (const page of pages(3)) all += page; return all; })('')"),
  );
  expect([besidesTimeouts(calls), overlapsIn(site), isAscending(fences)]).toEqual([[], [], true]);
  expect(new Set(calls.results.values())).toEqual(new Set(["012"]));
});

test.concurrent(
  "list-and-release: only the dead process's locks go, also after a restart",
  async ({ expect }) => {
    await using site = await deployGuide("guides/release-locks.ts");
    const [dead, alive, operator] = site.start(3) as [Machine, Machine, Machine];
    const hold = (machine: Machine, key: string) =>
      machine.run<string>(
        `locker.acquire("${key}", { ttlMs: 600_000, autoExtend: true }).then((lease) => (globalThis.kept = lease).owner)`,
      );
    const held = () => operator.run<string[]>("locker.list().then((locks) => locks.map(({ key }) => key))");
    const [owner] = await Promise.all([hold(dead, "a"), hold(alive, "b")]);
    await operator.run("locker.ready()");
    await site.restartServers();
    await site.until("both holders have restored their locks", async () => (await held()).length === 2);
    await dead.kill();
    await operator.run(`releaseLocksOf("${owner}")`);
    expect(await held()).toEqual(["b"]);
    await site.until("it reports the release", () => operator.output.includes(`a ${owner} released`));
    await hold(operator, "a");
  },
);

test.concurrent(
  "shutdown: an import outlives SIGTERM, a kill and a restart, and repeats no batch",
  async ({ expect }) => {
    const done: number[] = [];
    let isLast = false;
    const importNextBatch = async (machine: Machine) => {
      const batch = done.length;
      await site.work(machine);
      done.push(batch);
      return !isLast;
    };
    await using site: Deployment = await deployGuide("guides/shutdown.ts", { stubs: { importNextBatch } });
    const machines = site.start(3);
    const imports = machines.map((machine) => machine.run("importAll().then(() => true)").catch(() => false));
    const holderNow = async () => String(await site.servers.nodes[0]?.cli("GET", "import"));
    let holder = "";
    const stopped = await site.duringWork(async (machine) => {
      holder = await holderNow();
      machine.terminate();
    });
    await site.until("the process has exited", () => stopped.hasEnded);
    expect(holder).toContain(`:${stopped.process.pid}`);
    expect(await holderNow()).not.toBe(holder);
    await site.killHolder();
    await site.restartUnderHolder();
    isLast = true;
    expect((await Promise.all(imports)).filter(Boolean)).toHaveLength(1);
    expect([done, overlapsIn(site)]).toEqual([[...done.keys()], []]);
  },
);

test.concurrent("synchronous-work: exports never overlap, and their fences grow", async ({ expect }) => {
  const fences: number[] = [];
  const upload = (machine: Machine, _: string, fence: number) => (fences.push(fence), site.work(machine));
  const setup = "globalThis.buildArchive = (month) => month;";
  await using site: Deployment = await deployGuide("guides/long-export.ts", {
    stubs: { upload },
    setup,
  });
  // A lease outlives a restart only once the thread has adopted it, and only that thread extends it.
  const untilExtended = async () => {
    await using watcher = createLocker({ mode: "single", nodes: site.servers.urls, readOnly: true });
    let last = Infinity;
    const hasRisen = async () => {
      const { state, remainingMs } = await watcher.inspect("export");
      if (state !== "held") return false;
      const before = last;
      return (last = remainingMs) > before;
    };
    await waitFor(hasRisen, { what: "the thread has extended the lock" });
  };
  const exportMonths = (machine: Machine) => machine.run('exportMonths(["May", "June"])');
  const calls = await callThroughFaults(site, exportMonths, 2, untilExtended);
  expect([besidesTimeouts(calls), overlapsIn(site), isAscending(fences)]).toEqual([[], [], true]);
});

test.concurrent("the service: deposits never overlap, and their fences grow", async ({ expect }) => {
  const fences: number[] = [];
  const deposit = (machine: Machine, _: string, fence: number) => (fences.push(fence), site.work(machine));
  const options = { stubs: { deposit }, env: { PORT: "0" } };
  await using site: Deployment = await deployGuide("guides/service.ts", options);
  const { results, errors } = await callThroughFaults(site, async (machine) => {
    const port = Number(await machine.run("server.address().port"));
    return (await fetch(`http://127.0.0.1:${port}/wallets/1/deposit`, { method: "POST" })).status;
  });
  const unexpected = [...results.values()].filter((status) => ![204, 409, 503].includes(Number(status)));
  expect([errors, unexpected, overlapsIn(site), isAscending(fences)]).toEqual([[], [], [], true]);
});
