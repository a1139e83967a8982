/** The first lock on new servers: why it waits, how a test skips that, and which servers `init` takes for new (C13). */
import { describe, expect, test } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { flushAll } from "../../lab/chaos/servers/commands.ts";
import { createLocker, type Locker } from "../../src/index.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { runCli } from "../harness/cli.ts";
import { initialize, startServers } from "../harness/fleet.ts";
import { runScript } from "../harness/program.ts";

const cleanUp = afterEachTest();

const SET_UPS = [
  ["single", 1],
  ["quorum", 3],
  ["cluster", 3],
] as const;
/** Its quarantine outlasts a test. */
const TTL_MS = 600_000;

async function serversOf(mode: (typeof SET_UPS)[number][0], size: number) {
  const servers = await startServers(mode, size);
  cleanUp(() => servers.stop());
  const options = {
    mode,
    nodes: servers.urls,
    ttlMs: TTL_MS,
    quarantineTtlMs: TTL_MS,
    nodeTimeoutMs: TTL_MS / 2,
  };
  const open = (restartGuard: "strict" | "first-use"): Locker => {
    const locker = createLocker({ ...options, restartGuard });
    cleanUp(() => locker.close({ withinMs: 0 }));
    return locker;
  };
  const flush = () => Promise.all(servers.nodes.map(flushAll));
  return { servers, options, open, flush };
}

/** Prints its warnings, then "locked". `exits`: it ends at the first warning. */
function program(body: string, { exits = false, guard = "" }): Promise<string> {
  return runScript(`
    import { Redis } from "ioredis";
    import { createLocker } from "holdfast";
    import Redlock from "holdfast/redlock";
    process.env.HOLDFAST_DEFAULT_GUARD = "${guard}";
    process.on("warning", ({ code, message }) => {
      console.log(code, message);
      if (${exits}) process.exit();
    });
    ${body}
    console.log("locked");
    process.exit();`);
}

const locking = (options: object) => `await createLocker(${JSON.stringify(options)}).using("k", () => {});`;
const redlocking = (urls: readonly string[], holdfast: object) => `
  const clients = ${JSON.stringify(urls)}.map((url) => new Redis(url));
  await new Redlock(clients, { retryCount: -1, holdfast: ${JSON.stringify(holdfast)} }).using(["k"], 60_000, async () => {});`;

describe.each(SET_UPS)("%s", (mode, size) => {
  test("the first lock says in one line why it waits, and offers no init", async () => {
    const { options } = await serversOf(mode, size);
    expect(await program(locking({ ...options, restartGuard: "strict" }), { exits: true })).toMatch(
      /^HOLDFAST_QUARANTINE the first lock waits \d{3} s in quarantine: [\d.:, ]+ (is|are) new .*\. In tests, skip the wait with restartGuard: "trust", or make that the default with HOLDFAST_DEFAULT_GUARD=trust\.\n$/,
    );
  });

  test("ready() says so too", async () => {
    const { options } = await serversOf(mode, size);
    const ready = `await createLocker(${JSON.stringify({ ...options, restartGuard: "strict" })}).ready();`;
    expect(await program(ready, { exits: true })).toMatch(
      /^HOLDFAST_QUARANTINE the first lock waits \d{3} s/,
    );
  });

  test("both ways that it names skip the wait, also after a flush", async () => {
    const { options, flush } = await serversOf(mode, size);
    expect(await program(locking(options), { guard: "trust" })).toBe("locked\n");
    await flush();
    expect(await program(locking(options), { guard: "trust" })).toBe("locked\n");
    await flush();
    expect(await program(locking({ ...options, restartGuard: "trust" }), {})).toBe("locked\n");
  });

  test("lockers that start together with first-use all lock at their first try", async () => {
    const { open } = await serversOf(mode, size);
    const tries = ["a", "b", "c"].map((key) => open("first-use").attempt(key, { waitMs: 1 }));
    expect((await Promise.all(tries)).map(({ outcome }) => outcome)).toEqual(Array(3).fill("acquired"));
  });

  test("after a flush beside a holder, only a forced init ends the quarantine", async () => {
    const { open, flush } = await serversOf(mode, size);
    const holder = open("strict");
    await initialize(holder);
    await holder.acquire("k");
    await flush();
    const starting = open("first-use");
    expect((await starting.attempt("k", { waitMs: 1 })).outcome).not.toBe("acquired");
    expect((await starting.init()).map(({ state }) => state)).not.toContain("admitted");
    await initialize(starting, { force: true });
  });
});

test("init leaves the quarantine of a cluster's primaries that have restarted", async () => {
  const { servers, open } = await serversOf("cluster", 3);
  const holder = open("strict");
  await initialize(holder);
  await holder.acquire("k");
  for (const node of servers.nodes) await node.kill();
  for (const node of servers.nodes) await node.restart();
  const starting = open("strict");
  const areQuarantined = () => starting.nodes().filter(({ state }) => state === "quarantined").length === 3;
  await waitFor(areQuarantined, { what: "the cluster is back" });
  expect((await starting.init()).map(({ state }) => state)).not.toContain("admitted");
});

test("holdfast/redlock names its own setting, which skips the wait, as the variable does", async () => {
  const { servers, flush } = await serversOf("quorum", 3);
  const locks = (holdfast: object = {}) => redlocking(servers.urls, { maxTtlMs: TTL_MS, ...holdfast });
  expect(await program(locks(), { exits: true })).toMatch(
    /^HOLDFAST_QUARANTINE the first lock waits \d{3} s .* with holdfast: \{ restartGuard: "trust" \}, or .*HOLDFAST_DEFAULT_GUARD=trust\.\n$/,
  );
  expect(await program(locks({ restartGuard: "trust" }), {})).toBe("locked\n");
  await flush();
  expect(await program(locks(), { guard: "trust" })).toBe("locked\n");
});

test("a command names its own variable, and obeys HOLDFAST_DEFAULT_GUARD", async () => {
  const { servers, flush } = await serversOf("quorum", 3);
  const run = (ttl: string, env = {}) =>
    runCli(
      [
        "run",
        "--key",
        "k",
        "--nodes",
        servers.urls.join(","),
        "--ttl",
        ttl,
        "--wait",
        "2m",
        "--",
        process.execPath,
        "-e",
        "",
      ],
      env,
    );
  expect(await run("5s")).toMatchObject({
    code: 0,
    err: expect.stringMatching(/the first lock waits \d+ s .*HOLDFAST_RESTART_GUARD=trust, or .*\n/),
  });
  await flush();
  expect(await run("10m", { HOLDFAST_DEFAULT_GUARD: "trust" })).toMatchObject({
    code: 0,
    err: expect.not.stringContaining("quarantine"),
  });
});
