// Sends concurrent requests to the bundled Worker in workerd, Cloudflare's runtime.
import assert from "node:assert/strict";
import { execSync, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect } from "node:net";
import { pipeline } from "node:stream";
import { after, test } from "node:test";
import { createServer } from "node:tls";

import workerd from "workerd";

const nodes = process.env.REDIS_URLS.split(",");
const url = process.env.SINGLE_URL;

// Hosted databases need TLS. workerd.capnp trusts this certificate.
execSync(
  "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=localhost -addext subjectAltName=DNS:localhost -keyout key.pem -out cert.pem",
  { stdio: "ignore" },
);
const tls = createServer({ key: readFileSync("key.pem"), cert: readFileSync("cert.pem") }, (socket) =>
  pipeline(socket, connect(new URL(url).port, "127.0.0.1"), socket, () => {}),
);
await once(tls.listen(0, "127.0.0.1").unref(), "listening");

const runtime = spawn(workerd.default, ["serve", "workerd.capnp", "--control-fd=3"], {
  stdio: ["ignore", "inherit", "inherit", "pipe"],
});
after(() => runtime.kill("SIGKILL"));
const { port } = JSON.parse(await once(runtime.stdio[3], "data"));

async function ask(route, options) {
  const init = { method: "POST", body: JSON.stringify(options), signal: AbortSignal.timeout(120_000) };
  const reply = await fetch(`http://127.0.0.1:${port}/${route}`, init);
  const text = await reply.text();
  assert.equal(reply.status, 200, text);
  return JSON.parse(text);
}

/** The Worker fails a request that finds another one at work. */
async function takeTurns(route, options, requests = 8) {
  const fences = await Promise.all(Array.from({ length: requests }, () => ask(route, options)));
  assert.equal(new Set(fences.filter((fence) => fence > 0)).size, requests);
}

async function closedPort() {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address();
  await once(server.close(), "close");
  return port;
}

const single = { mode: "single", nodes: [url] };
const SETUPS = {
  "one server": single,
  "one trusted server": { ...single, restartGuard: "trust" },
  "a host name": { ...single, nodes: [url.replace("127.0.0.1", "localhost")] },
  TLS: { ...single, nodes: [`rediss://localhost:${tls.address().port}`] },
  "a quorum with a dead server": {
    mode: "quorum",
    keyPrefix: "dead:", // Another list of nodes than the next quorum's (C10).
    nodes: [nodes[0], nodes[1], `redis://127.0.0.1:${await closedPort()}`],
  },
  "a quorum": { mode: "quorum", nodes },
  "a cluster": { mode: "cluster", nodes: [process.env.CLUSTER_URL] },
  memory: { mode: "memory" },
};

for (const [name, options] of Object.entries(SETUPS))
  test(`concurrent requests take turns on ${name}`, () => takeTurns("using", options));

test("a locker that was never closed doesn't disturb later requests", async () => {
  await takeTurns("unclosed", single);
  await takeTurns("using", single);
});

test("a lease extends itself", () => takeTurns("extended", single, 2));

test("holdfast/redlock works with clients of the request", () => takeTurns("redlock", single));

test("a Durable Object keeps one locker for all its requests", async () => {
  await takeTurns("object", single);
  await takeTurns("object", single);
});

test("a locker refuses calls from another request, and says what to do", async () => {
  await ask("kept", single);
  await assert.rejects(ask("kept", single), /ConfigError: .* create one locker in each request/);
});
