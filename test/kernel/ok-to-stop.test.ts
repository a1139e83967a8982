/** What `holdfast ok-to-stop` remembers of a client whose horizon has lapsed. */
import { expect, test } from "vitest";

import { FIELDS, TABLE } from "../../src/table/names.ts";
import { createLocker } from "../../src/index.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { runCli } from "../harness/cli.ts";

const startServers = serversFor(afterEachTest());

test(
  "waits for a nightly job's quarantine after a rolling restart, unless --seen-within rules the job out",
  { tags: ["slow"] },
  async () => {
    const { nodes, urls } = await startServers(3);
    const job = createLocker({ mode: "quorum", nodes: urls, quarantineTtlMs: 3_600_000 });
    await job.init();
    await job.using("report", () => {});
    await job.close();
    // As 10 minutes later.
    for (const node of nodes) await node.cli("HDEL", TABLE, FIELDS.horizon);
    const ask = (...args: string[]) =>
      runCli(["ok-to-stop", "--nodes", urls.join(), ...args], { HOLDFAST_QUARANTINE_TTL_MS: "1000" });
    for (const node of nodes) {
      await node.restartEmpty();
      expect(await ask("--seen-within", "1ms", "--wait", "4m")).toMatchObject({ code: 0 });
    }
    const { code, out, err } = await ask();
    expect([code, out + err]).toEqual([1, expect.stringContaining("quarantineTtlMs 3600000 that last ran")]);
  },
);
