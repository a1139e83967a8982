/**
 * The command of `holdfast run` never overlaps with the next holder, whatever happens to holdfast, its network or the command.
 * Each command keeps appending its fence to one file, so interleaved fences reveal an overlap.
 */
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { expect, test } from "vitest";

import { makeScratch } from "../../lab/chaos/machine/scratch.ts";
import { sleep, waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { proxied, startProxy } from "../../lab/chaos/network/proxy.ts";
import { startCluster } from "../../lab/chaos/servers/cluster.ts";
import { startRedisCluster } from "../../lab/chaos/servers/redis-cluster.ts";
import type { ServerNode } from "../../lab/chaos/servers/server-node.ts";
import { createLocker } from "../../src/index.ts";
import { CLI_MAIN, runCli, type RunningCli, startCli } from "../harness/cli.ts";
import { afterAllTests } from "../harness/concurrent.ts";
import { untilExtended } from "../harness/extensions.ts";
import { longestRecentTtlMs } from "../harness/findings.ts";
import { initialize, startFleet } from "../harness/fleet.ts";
import { PATIENT_ENV } from "../harness/patient.ts";
import { skipFor, withoutLinux } from "../harness/system.ts";

const cleanUp = afterAllTests();
const TERMS = ["--key", "job", "--ttl", "5s", "--wait", "60s"];
const WRITES = `while :; do echo $HOLDFAST_FENCE >> "$BOOK"; sleep 0.02; done`;
const WAITS = `until [ -e "$BOOK.go" ]; do sleep 0.05; done`;
const WRITES_TWENTY = `for i in 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20; do echo $HOLDFAST_FENCE >> "$BOOK"; sleep 0.02; done`;
/** Only its parent shows whose it is. */
const RETITLED = `setsid perl -e '$0 = "worker"; $SIG{TERM} = "IGNORE"; my ($book, $fence) = @ENV{"BOOK", "HOLDFAST_FENCE"};
     for (1 .. 30000) { open my $out, ">>", $book or exit; print $out "$fence\\n"; close $out; select undef, undef, undef, 0.02 }' & wait`;

interface Scene {
  readonly first: RunningCli;
  /** Cuts the first command off from its server. */
  readonly cutOff: () => void;
  /** The fences in the file, in the order in which they were written. */
  readonly fences: () => readonly number[];
  /** Ends `WAITS`. */
  readonly goOn: () => void;
}

/** One command that writes; it can be cut off from its server. */
async function start(
  script: string,
  flags: readonly string[] = [],
  env: Readonly<Record<string, string>> = {},
): Promise<Scene & { next: () => Promise<void> }> {
  const cluster = await startFleet(1);
  cleanUp(() => cluster.stop());
  const proxy = await startProxy(cluster.nodes[0]?.port ?? 0);
  cleanUp(() => proxy.close());
  const folder = mkdtempSync(join(tmpdir(), "holdfast-run-"));
  cleanUp(() => rmSync(folder, { recursive: true }));
  const book = join(folder, "book");
  writeFileSync(book, "");
  const run = (nodes: string, ...rest: readonly string[]) =>
    startCli(cleanUp, ["run", ...TERMS, "--nodes", nodes, ...rest], {
      BOOK: book,
      HOLDFAST_NODES: cluster.urls[0] ?? "",
      HOLDFAST_NODE_TIMEOUT_MS: "1500",
      ...env,
    });
  const fences = () => readFileSync(book, "utf8").trim().split("\n").map(Number);
  const first = run(`redis://127.0.0.1:${proxy.port}`, ...flags, "--", "sh", "-c", script);
  await waitFor(() => (fences()[0] ?? 0) > 0, { what: "the first one writes" });
  const next = async () => {
    const { code } = await run(cluster.urls[0] ?? "", "--", "sh", "-c", WRITES_TWENTY).end();
    expect(code).toBe(0);
  };
  return {
    first,
    fences,
    cutOff: () => proxy.blackhole(true),
    goOn: () => writeFileSync(`${book}.go`, ""),
    next,
  };
}

/** Every write of the first command precedes every write of the second. */
function expectOneAfterTheOther(fences: readonly number[]): void {
  expect(fences).toEqual(fences.toSorted((one, other) => one - other));
  expect(new Set(fences).size).toBe(2);
}

test.concurrent.each([
  ["ignores SIGTERM", `trap "" TERM; ${WRITES}`],
  ["runs in its own process group", `timeout -s KILL 600 sh -c 'trap "" TERM; ${WRITES}' & wait`],
  ["runs in its own session", `setsid sh -c 'trap "" TERM; ${WRITES}' & wait`],
  ["runs in its own session with a changed process title", RETITLED],
  ["leaves an orphaned child", `(sh -c 'trap "" TERM; ${WRITES}' &); sleep 600`],
  [
    "runs under a nested holdfast run",
    `${process.execPath} ${CLI_MAIN} run --key second -- sh -c 'trap "" TERM; ${WRITES}'`,
  ],
])("when run loses its servers, it stops a command that %s before the lock expires", async (_, script) => {
  const { first, cutOff, next, fences } = await start(script, ["--grace", "1s"]);
  cutOff();
  await next();
  expectOneAfterTheOther(fences());
  expect(await first.end()).toMatchObject({ code: 74, err: expect.stringContaining("not extended in time") });
});

test.concurrent(
  "run kills a process that its watchdog has told to stop, and whose parent has obeyed",
  async () => {
    const { first, next, fences } = await start(`trap 'echo -1 >> "$BOOK"; exit' TERM; ${RETITLED}`, [
      "--grace",
      "2s",
    ]);
    first.child.kill("SIGSTOP");
    await waitFor(() => fences().includes(-1), { what: "the watchdog has stopped the shell" });
    first.child.kill("SIGCONT");
    await next();
    expectOneAfterTheOther(fences().filter((fence) => fence > 0));
    expect((await first.end()).code).toBe(74);
  },
);

test.concurrent.each([
  ["in its group", `(${WAITS}; ${WRITES_TWENTY}) &`],
  ["in another session", `setsid sh -c '${WAITS}; ${WRITES_TWENTY}' &`],
  [
    "with another environment",
    `env -i BOOK="$BOOK" F=$HOLDFAST_FENCE sh -c '${WAITS}; echo $F >> "$BOOK"' &`,
  ],
])("run keeps the lock for a child that its command leaves %s", async (_, child) => {
  const { first, next, fences, goOn } = await start(`echo $HOLDFAST_FENCE >> "$BOOK"; ${child} exit 3`);
  const second = next();
  await waitFor(() => first.err.includes("env -u HOLDFAST_HOLDER"), { what: "run waits for the child" });
  goOn();
  await second;
  expect((await first.end()).code).toBe(3);
  expectOneAfterTheOther(fences());
  expect(fences()[1], "the child has done its work").toBe(fences()[0]);
});

test.concurrent.each<[string, readonly string[], (scene: Scene) => void, number]>([
  ["a lost lock", [], ({ cutOff }) => cutOff(), 74],
  ["SIGTERM", [], ({ first }) => first.child.kill("SIGTERM"), 0],
  ["--max", ["--max", "3s"], () => {}, 74],
])("%s stops a child that the command has left behind", async (_, flags, stop, code) => {
  const scene = await start(`setsid sh -c 'trap "" TERM; ${WRITES}' &`, ["--grace", "1s", ...flags]);
  if (flags.length === 0) await waitFor(() => scene.first.err.includes("has ended"), { what: "run waits" });
  stop(scene);
  await scene.next();
  expect((await scene.first.end()).code).toBe(code);
  expectOneAfterTheOther(scene.fences());
});

test.concurrent("run neither waits for a daemon that was exempted, nor stops it", async () => {
  const daemon = `env -u HOLDFAST_HOLDER sleep 600 > /dev/null 2>&1 & echo $! >> "$BOOK"`;
  const { first, fences } = await start(daemon);
  expect((await first.end()).code).toBe(0);
  expect(process.kill(fences()[0] ?? NaN)).toBe(true);
});

/** One server that votes at once, alone or as a cluster. */
async function startOne(mode: "single" | "cluster") {
  const cluster = await (mode === "single"
    ? startCluster(1)
    : startRedisCluster({ masters: 1, replicas: 0 }));
  cleanUp(() => cluster.stop());
  await using operator = createLocker({ mode, nodes: cluster.urls });
  await initialize(operator, { force: true });
  return cluster;
}

const ON_ONE = ["single", "cluster"] as const;

test.concurrent.each(ON_ONE)(
  "with quarantineTtlMs 18000, run in %s mode keeps its command alive through a server pause of 8 s",
  async (mode) => {
    const cluster = await startOne(mode);
    const [node] = cluster.nodes;
    const flags = ["--key", "job", "--mode", mode, "--nodes", ...cluster.urls];
    const cli = startCli(cleanUp, ["run", ...flags, "--", "sh", "-c", "echo begins; exec sleep 600"], {
      HOLDFAST_QUARANTINE_TTL_MS: "18000",
    });
    await waitFor(() => cli.out !== "", { what: "the command runs" });
    node?.pause();
    await sleep(8_000);
    node?.resume();
    // The validity from before the pause ends in this time.
    await sleep(10_000);
    cli.child.kill("SIGTERM");
    // The code would be 74 if the command had been stopped earlier.
    expect(await cli.end()).toMatchObject({ code: 128 + 15, out: "begins\n" });
  },
);

test.concurrent("by default, run keeps its lock and its command through a total data loss (C6)", async () => {
  const cluster = await startFleet(3);
  cleanUp(() => cluster.stop());
  const flags = ["--key", "job", "--nodes", cluster.urls.join()];
  const script = "echo $HOLDFAST_HOLDER; exec sleep 600";
  const cli = startCli(cleanUp, ["run", ...flags, "--", "sh", "-c", script]);
  await waitFor(() => cli.out !== "", { what: "the command runs" });
  await Promise.all(cluster.nodes.map((node) => node.cli("FLUSHALL")));
  await using application = createLocker({ mode: "quorum", nodes: cluster.urls });
  expect(await application.attempt("job")).toMatchObject({ outcome: "held", holder: cli.out.trim() });
  cli.child.kill("SIGTERM");
  expect((await cli.end()).code).toBe(128 + 15);
});

test.concurrent(
  "by default, a run that is cut off stops its command before another client's quarantine ends after a total data loss",
  async () => {
    const cluster = await startFleet(3);
    cleanUp(() => cluster.stop());
    const proxies = await proxied(cluster);
    for (const proxy of proxies) cleanUp(() => proxy.close());
    const flags = ["--key", "job", "--nodes", proxies.map(({ url }) => url).join()];
    const cli = startCli(cleanUp, ["run", ...flags, "--", "sh", "-c", "echo $$; exec sleep 600"]);
    await waitFor(() => cli.out !== "", { what: "the command runs" });
    for (const proxy of proxies) proxy.blackhole(true);
    await Promise.all(cluster.nodes.map((node) => node.cli("FLUSHALL")));
    await using application = createLocker({ mode: "quorum", nodes: cluster.urls });
    await using _lease = await application.acquire("job", { waitMs: 60_000 });
    expect(() => process.kill(Number(cli.out), 0)).toThrow("ESRCH");
    expect((await cli.end()).code).toBe(74);
  },
);

test.concurrent.each([
  ["is cut off", "run", 1],
  ["is frozen", "run", 1],
  ["is cut off", "run --grace 1s", 1],
  ["is frozen", "run --grace 30s", 1],
  ["is cut off", "run --ttl 30s", 3],
  ["is cut off", "lead --grace 30s", 1],
])(
  "if holdfast %s in `%s` on %i servers, the command does no work once they grant the key after a data loss",
  async (fault, words, size) => {
    const cluster = await startFleet(size);
    cleanUp(() => cluster.stop());
    const proxies = await proxied(cluster);
    for (const proxy of proxies) cleanUp(() => proxy.close());
    const script = 'trap "" TERM; while :; do echo $$; sleep 0.02; done';
    const flags = ["--key", "job", "--nodes", proxies.map(({ url }) => url).join()];
    const cli = startCli(cleanUp, [...words.split(" "), ...flags, "--", "sh", "-c", script]);
    await waitFor(() => cli.out !== "", { what: "the command runs" });
    if (fault === "is frozen") cli.child.kill("SIGSTOP");
    for (const proxy of proxies) proxy.blackhole(true);
    await Promise.all(cluster.nodes.map((node) => node.cli("FLUSHALL")));
    await using application = createLocker({ mode: size === 1 ? "single" : "quorum", nodes: cluster.urls });
    await using _lease = await application.acquire("job", { waitMs: 60_000 });
    const written = cli.out;
    await sleep(1_000);
    cli.child.kill("SIGCONT");
    await waitFor(() => /killing sh|stopping sh|was stopped/.test(cli.err), {
      what: "the command is ended",
      timeoutMs: 120_000,
    });
    // `lead` would stand for election again.
    if (words.startsWith("lead")) cli.child.kill("SIGTERM");
    expect(await cli.end()).toMatchObject({ code: words.startsWith("lead") ? 128 + 15 : 74, out: written });
  },
);

test.concurrent(
  "a short --ttl doesn't shorten the quarantine that protects an application's lease",
  async () => {
    await using cluster = await startFleet(1);
    await using proxy = await startProxy(cluster.nodes[0]?.port ?? 0);
    const application = createLocker({ mode: "single", nodes: [proxy.url] });
    cleanUp(() => application.close({ withinMs: 0 }));
    const lease = await application.acquire("job");
    proxy.blackhole(true);
    await cluster.nodes[0]?.cli("FLUSHALL");
    const flags = ["--key", "job", "--ttl", "3s", "--wait", "60s", "--nodes", ...cluster.urls];
    expect(await runCli(["run", ...flags, "--", "true"])).toMatchObject({ code: 0 });
    expect(lease.isHeld()).toBe(false);
  },
);

/** Second data losses, which leave no trace of a rival's lock. The disk has the lock of `run`. */
const COVER_UPS: [string, (node: ServerNode) => Promise<unknown>][] = [
  ["a flush", (node) => node.cli("FLUSHDB")],
  ["a restart from an older disk", (node) => node.restart()],
];

/** Calls `then` once a rival has got the key after a data loss. */
async function loseToRival(
  mode: "single" | "cluster",
  node: ServerNode,
  then: () => Promise<unknown>,
): Promise<void> {
  await node.cli("SAVE");
  await node.cli("FLUSHDB");
  await using application = createLocker({ mode, nodes: [node.url] });
  await (await application.acquire("job", { waitMs: 60_000 })).detach();
  await then();
}

test.concurrent.each(ON_ONE.flatMap((mode) => COVER_UPS.map((each) => [mode, ...each] as const)))(
  "in %s mode, the command of a frozen run does no more work if %s hides that a rival has the key",
  async (mode, _, coverUp) => {
    const node = (await startOne(mode)).nodes[0]!;
    const flags = ["--key", "job", "--mode", mode, "--nodes", node.url];
    const cli = startCli(cleanUp, [
      "run",
      ...flags,
      "--",
      "sh",
      "-c",
      "while :; do echo $$; sleep 0.02; done",
    ]);
    await waitFor(() => cli.out !== "", { what: "the command runs" });
    cli.child.kill("SIGSTOP");
    let written = "";
    await loseToRival(mode, node, () => ((written = cli.out), coverUp(node)));
    cli.child.kill("SIGCONT");
    expect(await cli.end()).toMatchObject({ code: 74, out: written });
  },
);

test.concurrent("a job that ends while its run is frozen beyond the validity counts as done", async () => {
  const { nodes, urls } = await startOne("single");
  const flags = ["run", "--key", "job", "--once-per", "8784h", "--ttl", "1m", "--nodes", ...urls, "--"];
  const cli = startCli(cleanUp, [...flags, "sh", "-c", "sleep 1; kill -STOP $PPID; echo $$"]);
  await waitFor(() => cli.out !== "", { what: "the command ends" });
  await sleep(10_000);
  // It learns of the command's end before any reply.
  nodes[0]?.pause();
  cli.child.kill("SIGCONT");
  await waitFor(() => !existsSync(`/proc/${Number(cli.out)}`), { what: "it has seen the end" });
  await sleep(200);
  nodes[0]?.resume();
  expect((await cli.end()).code).toBe(0);
  expect(await runCli([...flags, "echo", "again"])).toMatchObject({ out: "" });
});

test.concurrent("by default, run keeps its command running through a cluster's failover (M3)", async () => {
  await using cluster = await startRedisCluster();
  const flags = ["--key", "job", "--mode", "cluster", "--nodes", cluster.urls.join()];
  const cli = startCli(cleanUp, ["run", ...flags, "--", "sh", "-c", "echo begins; exec sleep 600"]);
  await waitFor(() => cli.out !== "", { what: "the command runs" });
  const master = await cluster.ownerOf(Number(await cluster.nodes[0]?.cli("CLUSTER", "KEYSLOT", "job")));
  const replica = await cluster.replicaOf(master!);
  await cluster.failOverTo(replica);
  // Forty extensions take longer than a validity.
  await using observer = createLocker({ mode: "cluster", nodes: cluster.urls, readOnly: true });
  await untilExtended(observer, "job", 40);
  cli.child.kill("SIGTERM");
  expect(await cli.end()).toMatchObject({ code: 128 + 15, out: "begins\n" });
});

test.concurrent("run keeps its command alive when a whole quorum restarts with its data (C6)", async () => {
  await using cluster = await startCluster(3, { aof: true });
  await using operator = createLocker({ mode: "quorum", nodes: cluster.urls });
  await operator.init();
  const flags = ["--key", "job", "--ttl", "30s", "--nodes", cluster.urls.join()];
  const cli = startCli(cleanUp, ["run", ...flags, "--", "sh", "-c", "echo begins; exec sleep 600"]);
  await new Promise((resolve) => cli.child.stdout?.once("data", resolve));
  await Promise.all(cluster.nodes.map((node) => node.kill()));
  await Promise.all(cluster.nodes.map((node) => node.start()));
  await untilExtended(operator, "job", 2);
  cli.child.kill("SIGTERM");
  expect(await cli.end()).toMatchObject({ code: 128 + 15, out: "begins\n" });
});

test.concurrent.each(["run", "lead"])(
  "by default, %s uses a TTL no longer than an application's default quarantine",
  async (command) => {
    const cluster = await startFleet(3);
    cleanUp(() => cluster.stop());
    const flags = ["--key", "job", "--nodes", cluster.urls.join()];
    expect(await runCli([command, ...flags, "--", "true"])).toMatchObject({ code: 0 });
    expect(await longestRecentTtlMs(cluster.urls)).toBe(10_000);
  },
);

test.concurrent.each(["strict", "trust"])(
  "under %s, run raises a --ttl that --grace doesn't fit into, and the command stops before the lock expires",
  async (guard) => {
    const env = { HOLDFAST_RESTART_GUARD: guard };
    const tidyUp = `sleep 0.5; echo $HOLDFAST_FENCE >> "$BOOK"; echo tidied up; exit`;
    const { first, cutOff, next, fences } = await start(
      `trap '${tidyUp}' TERM; ${WRITES}`,
      ["--grace", "5s"],
      env,
    );
    cutOff();
    await next();
    expectOneAfterTheOther(fences());
    expect(await first.end()).toMatchObject({
      code: 74,
      out: "tidied up\n",
      err: expect.stringContaining(`--grace 5.0 s does not fit into a ttl of 5.0 s, so the ttl is`),
    });
  },
);

test.concurrent(
  "a job with a long --ttl lengthens no quarantine of one server of a quorum (C9)",
  async () => {
    await using fleet = await startFleet(3);
    const flags = ["--key", "job", "--ttl", "1h", "--nodes", fleet.urls.join()];
    const cli = startCli(cleanUp, ["run", ...flags, "--", "sh", "-c", "echo begins; exec sleep 600"]);
    await waitFor(() => cli.out !== "", { what: "the command runs" });
    await fleet.nodes[0]?.cli("FLUSHALL");
    await using application = createLocker({ mode: "quorum", nodes: fleet.urls });
    await application.ready();
    await waitFor(() => application.nodes().every(({ state }) => state === "admitted"), {
      what: "the emptied server votes again",
      timeoutMs: 120_000,
    });
    cli.child.kill("SIGTERM");
    expect((await cli.end()).code).toBe(128 + 15);
  },
);

test.concurrent("run --max gives all of a --grace that is longer than the quarantine", async () => {
  await using fleet = await startFleet(1);
  const flags = ["--key", "job", "--max", "2s", "--grace", "2m", "--nodes", ...fleet.urls];
  const script = 'trap "sleep 12; echo tidied up; exit" TERM; echo begins; while :; do sleep 0.1; done';
  expect(await runCli(["run", ...flags, "--", "sh", "-c", script])).toMatchObject({
    code: 74,
    out: "begins\ntidied up\n",
  });
});

test.concurrent.each([
  ["run", 3],
  ["lead", 1],
])(
  "%s on %i servers shortens a --grace that would outlast the quarantine, and runs the command",
  async (command, size) => {
    await using fleet = await startFleet(size);
    const flags = ["--key", "job", "--grace", "20s", "--nodes", fleet.urls.join()];
    const ended = await runCli([command, ...flags, "--", "echo", "ran"]);
    expect(ended).toMatchObject({
      code: 0,
      out: "ran\n",
      err: expect.stringContaining("does not fit into the quarantine, so the grace in an outage is 5.6 s"),
    });
  },
);

test.concurrent.each(["SIGSTOP", "SIGKILL", "SIGTSTP"] as const)(
  "if holdfast run gets %s, its command still stops before the lock expires",
  async (signal) => {
    const { first, next, fences } = await start(`trap "" TERM; ${WRITES}`, ["--grace", "1s"]);
    first.child.kill(signal);
    await next();
    expectOneAfterTheOther(fences());
    first.child.kill("SIGCONT");
    expect((await first.end()).code).toBe(signal === "SIGKILL" ? null : 74);
  },
);

/** A preload for holdfast: before its watchdog starts, it stands still until the file $GO exists, and its wall clock then jumps by $JUMP_MS. */
const SUSPENDED_AT_START = `
  import childProcess from "node:child_process";
  import { existsSync, writeSync } from "node:fs";
  import { syncBuiltinESMExports } from "node:module";
  const [{ spawn }, { now }] = [childProcess, Date];
  let jumpMs = 0;
  Date.now = () => now() + jumpMs;
  childProcess.spawn = (...terms) => {
    if (String(terms[1]).includes("watchdog")) {
      writeSync(2, "is suspended");
      while (!existsSync(process.env.GO)) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10);
      jumpMs = Number(process.env.JUMP_MS ?? 0);
    }
    return spawn(...terms);
  };
  syncBuiltinESMExports();
  process.on("SIGTERM", () => setImmediate(() => console.error("has SIGTERM")));`;

test.concurrent(
  "run doesn't start the command if SIGTERM arrives during the extension that precedes it",
  async () => {
    await using cluster = await startFleet(1);
    await using proxy = await startProxy(cluster.nodes[0]?.port ?? 0);
    const { folder, remove } = makeScratch("run");
    cleanUp(remove);
    const go = join(folder, "go");
    // After the jump, less than the grace is left of the lease.
    const flags = ["--key", "late", "--grace", "200s", "--nodes", proxy.url];
    const cli = startCli(cleanUp, ["run", ...flags, "--", "sh", "-c", "echo begins; exec sleep 4"], {
      ...PATIENT_ENV,
      GO: go,
      JUMP_MS: "400000",
      NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(SUSPENDED_AT_START)}`,
    });
    await waitFor(() => cli.err.includes("is suspended"), { what: "it has the lock" });
    let isExtending = false;
    proxy.catchNext({ from: "client", mark: /\blate\b/, keeps: "down" }, () => (isExtending = true));
    writeFileSync(go, "");
    await waitFor(() => isExtending, { what: "it extends the lock" });
    cli.child.kill("SIGTERM");
    await waitFor(() => cli.err.includes("has SIGTERM"), { what: "it has the signal" });
    proxy.flush();
    expect(await cli.end()).toMatchObject({ code: 128 + 15, out: "" });
  },
);

test.concurrent.each(COVER_UPS)(
  "run doesn't start the command if %s hides that a rival has got the key since the acquire",
  async (_, coverUp) => {
    const node = (await startOne("single")).nodes[0]!;
    const { folder, remove } = makeScratch("run");
    cleanUp(remove);
    const go = join(folder, "go");
    const cli = startCli(cleanUp, ["run", "--key", "job", "--nodes", node.url, "--", "echo", "begins"], {
      GO: go,
      NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(SUSPENDED_AT_START)}`,
    });
    await waitFor(() => cli.err.includes("is suspended"), { what: "it has the lock" });
    await loseToRival("single", node, () => coverUp(node));
    writeFileSync(go, "");
    expect(await cli.end()).toMatchObject({ code: 74, out: "" });
  },
);

test("Ctrl-Z suspends the command of run, and a prompt fg resumes it", async () => {
  skipFor(withoutLinux);
  const { first, fences } = await start(WRITES, ["--ttl", "10s"]);
  first.child.kill("SIGTSTP");
  const isStopped = () => readFileSync(`/proc/${first.child.pid}/stat`, "utf8").includes(") T ");
  await waitFor(isStopped, { what: "holdfast stands still" });
  const written = fences().length;
  await new Promise((resolve) => setTimeout(resolve, 200));
  expect(fences()).toHaveLength(written);
  first.child.kill("SIGCONT");
  await waitFor(() => fences().length > written, { what: "the command goes on" });
  first.child.kill("SIGTERM");
  expect((await first.end()).code).toBe(128 + 15);
});

test.concurrent(
  "after SIGTERM, run keeps the lock until all of the command's processes have exited",
  async () => {
    const tidyUp = `i=0; while [ $i -lt 20 ]; do echo $HOLDFAST_FENCE >> "$BOOK"; sleep 0.02; i=$((i+1)); done; exit`;
    const { first, next, fences } = await start(
      `sh -c 'trap "${tidyUp.replaceAll("$", "\\$").replaceAll('"', '\\"')}" TERM; ${WRITES}' & wait`,
    );
    const following = next();
    first.child.kill("SIGTERM");
    expect((await first.end()).code).toBe(128 + 15);
    await following;
    expectOneAfterTheOther(fences());
  },
);

test.concurrent("run --max stops the command, and keeps the lock until it has exited", async () => {
  const { first, next, fences } = await start(`trap "" TERM; ${WRITES}`, ["--grace", "1s", "--max", "1s"]);
  await next();
  expectOneAfterTheOther(fences());
  expect(await first.end()).toMatchObject({ code: 74, err: expect.stringContaining("--max") });
});
