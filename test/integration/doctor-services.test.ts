/** `doctor` in front of managed services, proxies and TLS ports: it names the cause, and its advice works. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { expect, test } from "vitest";

import { freePort } from "../../lab/chaos/machine/ports.ts";
import type { ServerNode } from "../../lab/chaos/servers/cluster.ts";
import { createLocker } from "../../src/index.ts";
import { clientTls, tlsArguments } from "../harness/certificates.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { runCli } from "../harness/cli.ts";
import { startDialect } from "../harness/dialects.ts";
import type { Finding } from "../harness/findings.ts";
import { PATIENT } from "../harness/patient.ts";
import { hasTwemproxy, startTwemproxy } from "../harness/twemproxy.ts";

const cleanUp = afterEachTest();
const startServers = serversFor(cleanUp);

async function startServer(...args: string[]): Promise<ServerNode> {
  return (await startServers(1, { args })).nodes[0] as ServerNode;
}

async function startService(dialect: Parameters<typeof startDialect>[1]): Promise<string> {
  const proxy = await startDialect((await startServer()).url, dialect);
  cleanUp(() => proxy.stop());
  return proxy.url;
}

/** Past its first quarantine. */
async function startDeclaredService(dialect: Parameters<typeof startDialect>[1]): Promise<string> {
  const url = await startService(dialect);
  await using locker = createLocker({ mode: "single", nodes: [url], ...PATIENT, restartGuard: "strict" });
  await locker.init();
  return url;
}

async function examined(url: string, env: Readonly<Record<string, string>> = {}) {
  const { code, out } = await runCli(["doctor", "--json", "--nodes", url], {
    HOLDFAST_CONNECT_TIMEOUT_MS: "5000",
    ...env,
  });
  const { shards } = JSON.parse(out) as { shards: [{ findings: Finding[] }] };
  return { code, out, on: (name: string) => shards[0].findings.find(({ check }) => check === name) };
}

test("where strict cannot work, doctor names the guard that does, and recommends strict nowhere", async () => {
  const url = await startService("Upstash");
  const allowed = { HOLDFAST_ALLOW_EVICTION: "true" };
  const strict = await examined(url, { ...allowed, HOLDFAST_RESTART_GUARD: "strict" });
  expect([strict.code, strict.on("identity")?.advice]).toEqual([
    1,
    expect.stringContaining('restartGuard: "trust"'),
  ]);
  expect([strict.on("failover"), strict.on("persistence")]).toEqual([undefined, undefined]);
  const trust = await examined(url, { ...allowed, HOLDFAST_RESTART_GUARD: "trust" });
  expect(trust.code).toBe(0);
  expect(trust.out).not.toContain("strict");
});

test.each([
  ["Azure Cache for Redis", "a failover that keeps its run_id"],
  ["Dragonfly", "a restart or failover that keeps its master_replid"],
] as const)("doctor passes %s under the guard, and states what it hides", async (dialect, limit) => {
  const { code, on } = await examined(await startDeclaredService(dialect), {
    HOLDFAST_RESTART_GUARD: "strict",
  });
  expect([code, on("identity")]).toMatchObject([
    0,
    { verdict: "warning", detail: expect.stringContaining(limit) },
  ]);
});

test.each([
  ["false", "false", "pauses new locks"],
  ["false", "true", "pauses new locks"],
  ["true", "false", "pauses new locks"],
  ["true", "true", "second holder"],
])(
  "with redlockClients %s and allowEviction %s, doctor says what an eviction does on a server that hides its policy",
  async (hasOthers, allows, effect) => {
    const env = {
      HOLDFAST_RESTART_GUARD: "strict",
      HOLDFAST_REDLOCK_CLIENTS: hasOthers,
      HOLDFAST_ALLOW_EVICTION: allows,
    };
    const { code, on } = await examined(await startDeclaredService("Redis Cloud"), env);
    expect([code, on("eviction")]).toMatchObject([
      0,
      {
        verdict: "warning",
        detail: expect.stringContaining("hides"),
        advice: expect.stringMatching(`${effect}.*noeviction`),
      },
    ]);
  },
);

test("doctor recognizes twemproxy", async ({ skip }) => {
  skip(!hasTwemproxy, "not run: nutcracker is not installed");
  const port = await startTwemproxy(cleanUp, (await startServer()).port);
  expect((await examined(`redis://127.0.0.1:${port}`)).on("reachable")).toMatchObject({
    detail: expect.stringContaining("twemproxy"),
    advice: "connect to the server itself",
  });
});

test("doctor names TLS, and no proxy, for redis:// at a TLS port", async () => {
  const port = await freePort();
  await startServer(...tlsArguments(port));
  const { out, on } = await examined(`redis://127.0.0.1:${port}`);
  expect(on("reachable")?.advice).toContain("rediss://");
  expect(out).not.toContain("proxy");
});

test("doctor and list use the TLS options of a config file", async () => {
  const port = await freePort();
  const { dataFolder } = await startServer(...tlsArguments(port));
  const file = join(dataFolder, "holdfast.json");
  const nodes = [{ host: "localhost", port, tls: clientTls() }];
  writeFileSync(
    file,
    JSON.stringify({ mode: "single", nodes, restartGuard: "trust", connectTimeoutMs: 5_000 }),
  );
  for (const command of ["doctor", "list"])
    expect(await runCli([command, "--config", file])).toMatchObject({ code: 0 });
});

test("no command prints the password of a URL that is given as a key, a host or a program", async () => {
  const { url: nodes } = await startServer();
  const url = "redis://app:hunter2@127.0.0.1:1";
  const commands = [
    ["inspect", url],
    ["release", url, "--dry-run"],
    ["hold", url, "--max", "1ms"],
    ["run", "--key", "k", "--", `redis-cli -u ${url}`],
    ["serve", "--host", url],
  ];
  for (const args of commands) {
    const { out, err } = await runCli(args, { HOLDFAST_NODES: nodes });
    expect(out + err, args.join(" ")).toContain("***");
    expect(out + err, args.join(" ")).not.toContain("hunter2");
  }
});
