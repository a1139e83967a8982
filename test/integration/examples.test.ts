/** Runs each program of examples/ unchanged on real servers. */
import { readdirSync, readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";

import { afterAll, beforeAll, expect, test } from "vitest";

import type { Cluster } from "../../lab/chaos/servers/cluster.ts";
import { dockerUnavailable } from "../harness/docker-cluster.ts";
import { startFleet } from "../harness/fleet.ts";
import { runProgram } from "../harness/program.ts";

const folder = fileURLToPath(new URL("../../examples/", import.meta.url));

/** The expected output. */
const SHOWN: Readonly<Record<string, RegExp>> = {
  "bullmq-worker.ts": /^6 charges, at most 1 at once for a customer\n$/,
  "compute-once.ts": /^1000 requests, 1 calculation\n$/,
  "cron-once.ts": /^\d+ reports, 0 of them too early\n$/,
  "express-handler.ts": /^200 409\ncharged before\n$/,
  "fastify-plugin.ts": /^charge 200 409\nremind 200 200\n$/,
  "lambda-freeze.ts":
    /^after the freeze: held false, fence is smaller than that of the next holder\nthe next call: charged\n$/,
  "leader-election.ts": /^[23] leaders in 6 terms, fences grow\n$/,
  "nest-module.ts": /^10 leases, 2 charges, 1 reminder\n$/,
  "nightly-job.ts": /^3 calls, 1 report\n$/,
  "node-cron.ts": /^(\d+) occurrences, \1 reports\n$/,
  "readers-and-indexer.ts": /^\d+ searches, none in a half-built index\nversion 4\n$/,
  "testcontainers.ts": /^true\n$/,
  "threads-and-cluster.ts": /^2 processes with 2 threads each counted to 20\n$/,
  "worker-fetch.ts": /^rendered\nstopped: max-hold\n$/,
};

let cluster: Cluster;
beforeAll(async () => {
  cluster = await startFleet(3);
});
afterAll(() => cluster.stop());

test("every program in examples/ has an expected output", () => {
  expect(readdirSync(folder).filter((name) => name.endsWith(".ts"))).toEqual(Object.keys(SHOWN));
});

const withoutDocker = await dockerUnavailable();

test.for(Object.entries(SHOWN))(
  "the example %s prints its expected output",
  async ([name, expected], { skip }) => {
    skip(name === "testcontainers.ts" && withoutDocker !== undefined, withoutDocker);
    const env = {
      HOLDFAST_MODE: "quorum",
      HOLDFAST_NODES: cluster.urls.join(","),
      QUEUE_URL: cluster.urls[0]!,
    };
    expect(await runProgram(readFileSync(folder + name, "utf8"), env)).toMatch(expected);
  },
);
