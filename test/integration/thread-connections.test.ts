/** The thread for `maxBlockMs` connects as its process does, or the call is refused before its body runs. */
import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { promisify } from "node:util";

import { expect, test } from "vitest";

import { freePort } from "../../lab/chaos/machine/ports.ts";
import type { ServerNode } from "../../lab/chaos/servers/server-node.ts";
import { tlsArguments } from "../harness/certificates.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { fleetsFor } from "../harness/fleet.ts";
import { HANG_MS } from "../harness/program.ts";

const servers = fleetsFor(afterEachTest());
const CA = resolve("test/harness/tls/ca.crt");

async function server(...args: string[]): Promise<ServerNode> {
  return (await servers(1, { args })).nodes[0] as ServerNode;
}

async function tlsPort(): Promise<number> {
  const port = await freePort();
  await server(...tlsArguments(port), "--tls-auth-clients", "no");
  return port;
}

interface Launch {
  readonly flags?: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  /** Runs before the locker is created. */
  readonly setUp?: string;
}

/** `job()` prints how a job with `maxBlockMs` has ended. */
function run(node: string, code: string, { flags = [], env, setUp = "" }: Launch = {}) {
  const program = `
    const [dns, fs, tls] = ["dns", "fs", "tls"].map((name) => require("node:" + name));
    ${setUp};
    const { createLocker } = require(${JSON.stringify(resolve("build/src/index.js"))});
    const locker = createLocker({ mode: "single", nodes: [${node}], connectTimeoutMs: 5_000 });
    const job = (key = "report") =>
      locker.oncePer("day", key, { maxBlockMs: 60_000 }, () => console.log("runs")).catch((error) => console.log(error.message));
    (async () => { ${code}; await locker.close(); })();`;
  return promisify(execFile)(process.execPath, [...flags, "-e", program], {
    env: { ...process.env, ...env },
    timeout: HANG_MS,
  });
}

const TRUST = `tls.setDefaultCACertificates([fs.readFileSync(${JSON.stringify(CA)}, "utf8")])`;

test.each<[string, Launch]>([
  ["NODE_EXTRA_CA_CERTS", { env: { NODE_EXTRA_CA_CERTS: CA } }],
  ["--use-system-ca", { flags: ["--use-system-ca"], env: { SSL_CERT_FILE: CA } }],
  ["--use-system-ca in NODE_OPTIONS", { env: { NODE_OPTIONS: "--use-system-ca", SSL_CERT_FILE: CA } }],
  ["--use-openssl-ca", { flags: ["--use-openssl-ca"], env: { SSL_CERT_FILE: CA } }],
  [
    "--use-openssl-ca beside other extra certificates",
    {
      flags: ["--use-openssl-ca"],
      env: { SSL_CERT_FILE: CA, NODE_EXTRA_CA_CERTS: resolve("test/harness/tls/client.crt") },
    },
  ],
  ["setDefaultCACertificates", { setUp: TRUST }],
])("the thread trusts what its process does by %s", async (_, launch) => {
  const output = await run(`"rediss://127.0.0.1:${await tlsPort()}"`, "await job()", launch);
  expect(output).toEqual({ stdout: "runs\n", stderr: "" });
});

test("the thread checks no certificate if its process doesn't, and Node warns once", async () => {
  const env = { NODE_TLS_REJECT_UNAUTHORIZED: "0" };
  const { stdout, stderr } = await run(`"rediss://127.0.0.1:${await tlsPort()}"`, "await job()", { env });
  expect([stdout, stderr.match(/Warning:/g)]).toEqual(["runs\n", ["Warning:"]]);
});

test("the thread gets certificates that the process trusts only after its start", async () => {
  const code = `await locker.tryAcquire("a", { maxBlockMs: 1_000, waitMs: 1 }).catch(() => {}); ${TRUST};
    while (locker.nodes()[0].state !== "admitted") await new Promise((resolve) => setTimeout(resolve, 50));
    await job()`;
  expect((await run(`"rediss://127.0.0.1:${await tlsPort()}"`, code)).stdout).toBe("runs\n");
});

test("a check of certificates that only the process has replaced refuses the job, which stays free to run", async () => {
  const setUp = `const { connect } = tls;
    tls.connect = (options) => connect({ ...options, ca: fs.readFileSync(${JSON.stringify(CA)}) })`;
  const code = `await job(); console.log(await locker.oncePer("day", "report", () => 1))`;
  const { stdout } = await run(`"rediss://127.0.0.1:${await tlsPort()}"`, code, { setUp });
  expect(stdout).toMatch(
    /^the thread for maxBlockMs.*certificate.*QUORUM_UNREACHABLE\n\{ ran: true, value: 1 \}\n$/s,
  );
});

test.each([["checkServerIdentity: () => {}"], ["secureContext: tls.createSecureContext()"]])(
  "the TLS option %s is refused by name",
  async (option) => {
    const { stdout } = await run(
      `{ host: "127.0.0.1", port: ${await tlsPort()}, tls: { ${option} } }`,
      "await job()",
      { setUp: TRUST },
    );
    expect(stdout).toMatch(/^maxBlockMs .* option tls .*CONFIG_INVALID\n$/);
  },
);

test.each([
  ["its first call", ""],
  ["a later call", `await job("first"); await limit(1); await admin.client("KILL", "ID", await newest());`],
])("a server that takes no connection for the thread refuses %s, until it has room", async (_, before) => {
  const { url } = await server();
  const code = `
    const admin = new (require("ioredis"))(${JSON.stringify(url)});
    const limit = (clients) => admin.config("SET", "maxclients", clients);
    const newest = async () => Math.max(...(await admin.client("LIST")).match(/(?<=^id=)\\d+/gm));
    await Promise.all([locker.using("warm", () => {}), admin.ping()]);
    ${before}
    await limit(1);
    await job();
    console.log(await admin.exists("report"));
    await limit(100);
    await job();
    admin.disconnect()`;
  const { stdout } = await run(JSON.stringify(url), code);
  expect(stdout).toMatch(/the thread for maxBlockMs.*max number of clients.*QUORUM_UNREACHABLE\n0\nruns\n$/s);
});

test("the thread runs no preload, and prints nothing about its own calls", async () => {
  const { url, dataFolder } = await server();
  const preload = (name: string) => {
    const file = join(dataFolder, `${name}.cjs`);
    writeFileSync(file, `require("node:fs").writeSync(1, "${name}\\n");`);
    return file;
  };
  const flags = ["--require", preload("b"), "--import", preload("d")];
  const env = { NODE_OPTIONS: `--require "${preload("a")}" --import "${preload("c")}"` };
  const code = `await locker.using("a", { maxBlockMs: 1_000, note: "n", owner: "o", shared: true }, () => console.log("runs"))`;
  expect(await run(JSON.stringify(url), code, { flags, env })).toEqual({
    stdout: "a\nb\nc\nd\nruns\n",
    stderr: "",
  });
});
