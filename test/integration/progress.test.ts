/** A waiting command reports progress: one line in a pipe, a live line on a terminal. */
import { expect, test } from "vitest";

import { sleep, waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { startProxy } from "../../lab/chaos/network/proxy.ts";
import { createLocker } from "../../src/index.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { type RunningCli, startCli } from "../harness/cli.ts";
import { hasTmux, openScreen } from "../harness/screen.ts";
import { PATIENT, PATIENT_ENV } from "../harness/patient.ts";
import { initialize, startFleet } from "../harness/fleet.ts";
import { untilWaitedFor } from "../harness/modes.ts";
import { untilSubscribed } from "../harness/waiters.ts";

const cleanUp = afterEachTest();
const servers = serversFor(cleanUp);

function start(urls: readonly string[], ...args: string[]): RunningCli {
  return startCli(cleanUp, args, { ...PATIENT_ENV, HOLDFAST_NODES: urls.join(",") });
}

async function busyFleet() {
  const cluster = await servers(3);
  const holder = createLocker({ mode: "quorum", nodes: cluster.urls, ...PATIENT, owner: "billing-7" });
  cleanUp(() => holder.close({ withinMs: 0 }));
  await holder.init();
  return { urls: cluster.urls, nodes: cluster.nodes, lease: await holder.acquire("job") };
}

const RUN = ["run", "--key", "job", "--wait", "4m"];

test("hold --wait prints who holds the lock, unless --quiet is given", async () => {
  const { urls, lease } = await busyFleet();
  const hold = ["hold", "job", "--wait", "4m", "--max", "1ms"];
  // It waits for longer than the other, so it would report first.
  const quiet = start(urls, ...hold, "--quiet");
  await untilWaitedFor(lease);
  const loud = start(urls, ...hold);
  await waitFor(() => loud.err.includes("\n"), { what: "it says what it waits for" });
  expect(loud.err).toMatch(
    /^holdfast: waits for job \(.* of 4\.0 min\): held by billing-7#\S+ for \d+\.\d min more\n$/,
  );
  await lease.release();
  expect((await loud.end()).code).toBe(0);
  expect(await quiet.end()).toMatchObject({ code: 0, err: "" });
});

test("the first report names the holder if the server's replies take 400 ms", async () => {
  const cluster = await servers(1);
  const { urls, nodes } = cluster;
  const holder = createLocker({ mode: "single", nodes: urls, ttlMs: 600_000, owner: "billing-7" });
  cleanUp(() => holder.close({ withinMs: 0 }));
  await initialize(holder);
  await holder.acquire("job");
  const proxy = await startProxy(nodes[0]!.port);
  cleanUp(() => proxy.close());
  const cli = start([proxy.url], ...RUN, "--", "true");
  await untilSubscribed(cluster);
  proxy.delay(400, "down");
  await waitFor(() => cli.err.includes("\n"), { what: "it says what it waits for" });
  expect(cli.err).toContain("held by billing-7");
});

test("run --wait prints once who holds the lock, unless --quiet is given", async () => {
  const { urls, lease } = await busyFleet();
  // It waits for longer than the other, so it would report first.
  const quiet = start(urls, ...RUN, "--quiet", "--", "true");
  await untilWaitedFor(lease);
  const loud = start(urls, ...RUN, "--", "true");
  await waitFor(() => loud.err.includes("\n"), { what: "it says what it waits for" });
  expect(loud.err).toMatch(
    /^holdfast: waits for job \(.* of 4\.0 min\): held by billing-7#\S+ for \d+\.\d min more\n$/,
  );
  await sleep(2_000); // A report is renewed every second.
  expect([loud.err.trim().split("\n").length, quiet.err]).toEqual([1, ""]);
  await lease.release();
  expect(await quiet.end()).toEqual({ code: 0, out: "", err: "" });
  expect((await loud.end()).code).toBe(0);
});

test("run --wait and bench report how many nodes can vote, and why not, when the quorum is down", async () => {
  const { urls, nodes } = await busyFleet();
  for (const node of nodes.slice(1)) await node.kill();
  for (const args of [[...RUN, "--", "true"], ["bench"]]) {
    const cli = start(urls, ...args);
    await waitFor(() => cli.err.includes("\n"), { what: "it says what it waits for" });
    expect(cli.err).toMatch(/^holdfast: waits for \S+ \(.*\): 1 of 3 nodes may vote; .*ECONNREFUSED/);
    cli.child.kill("SIGINT");
    expect((await cli.end()).code).toBe(130);
    expect(cli.err.trim().split("\n")).toHaveLength(1);
  }
});

test("run --wait reports progress even if all nodes hang", async () => {
  const { urls, nodes } = await busyFleet();
  for (const node of nodes) node.pause();
  cleanUp(() => nodes.forEach((node) => node.resume()));
  const cli = startCli(cleanUp, [...RUN, "--", "true"], { HOLDFAST_NODES: urls.join(",") });
  await waitFor(() => cli.err.includes("0 of 3 nodes may vote"), { what: "it says so" });
});

test("bench prints what it is measuring to stderr", async () => {
  // One node only: with several, the line might also mention one that is still connecting.
  await using cluster = await startFleet(1);
  const { urls } = cluster;
  const { code, out, err } = await start(urls, "bench", "--at", "1,2", "--for", "300ms", "--json").end();
  expect([code, (JSON.parse(out) as { runs: unknown[] }).runs.length]).toEqual([0, 2]);
  // On a busy machine, its first lock takes long enough for a line of its own.
  expect(err).toMatch(/^(holdfast: waits for .*\n)*holdfast: measuring 1 at once \(0 ms of 300 ms\)\n$/);
});

test.skipIf(!hasTmux)(
  "on a terminal, the progress line updates in place and disappears once the lock is acquired",
  async () => {
    const { urls, lease } = await busyFleet();
    const screen = await openScreen(80, 24, { HOLDFAST_NODES: urls.join(",") }, cleanUp);
    screen.holdfast(...RUN, "--", "echo", "begun");
    await screen.shows(({ text }) => text.includes("waits for job"), "it waits");
    const first = screen.text;
    await screen.shows(({ text }) => text.includes("waits for job") && text !== first, "it tells more");
    expect(screen.text.split("waits for")).toHaveLength(2);
    await lease.release();
    await screen.shows(({ text }) => /^begun$/m.test(text), "it runs");
    expect(screen.text).not.toContain("waits for");
  },
);
