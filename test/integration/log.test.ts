/** `logObserver` and HOLDFAST_DEBUG: what a process with real nodes writes, line by line. */
import { execFile } from "node:child_process";
import { promisify } from "node:util";

import { expect, test } from "vitest";

import { createLocker, type HoldfastEvent, logObserver } from "../../src/index.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { startCli } from "../harness/cli.ts";
import { startFleet, untilOnAllNodes } from "../harness/fleet.ts";
import { HANG_MS, runProgram } from "../harness/program.ts";
import { PATIENT, PATIENT_ENV } from "../harness/patient.ts";
import { endLockOn } from "../harness/end-lock.ts";
import { failure } from "../harness/failure.ts";

const cleanUp = afterEachTest();

async function fleet() {
  const cluster = await startFleet(3);
  cleanUp(() => cluster.stop());
  return cluster;
}

test("logObserver logs lost leases, node changes and failures, but not routine operations", async () => {
  const cluster = await fleet();
  const lines: string[] = [];
  const events: HoldfastEvent[] = [];
  const observer = logObserver({
    write: (line, event) => {
      lines.push(line);
      events.push(event);
    },
  });
  const locker = createLocker({ mode: "quorum", nodes: cluster.urls, ...PATIENT, observer });
  cleanUp(() => locker.close({ withinMs: 0 }));
  const admitted = () =>
    lines.filter((line) => /^holdfast: node 127\.0\.0\.1:\d+ is admitted: may vote$/.test(line));
  await waitFor(() => admitted().length === 3, { what: "all nodes are admitted" });
  lines.length = 0;
  await locker.using("ordinary", () => {});
  const lease = await locker.acquire("k\nholdfast: forged");
  await locker.tryAcquire("k\nholdfast: forged");
  expect(lines).toEqual([]);

  await untilOnAllNodes(cluster, lease.key);
  for (const node of cluster.nodes) await endLockOn(node, lease.key);
  await failure(lease.extend());
  for (const node of cluster.nodes.slice(1)) await node.kill();
  await waitFor(
    () =>
      locker
        .nodes()
        .slice(1)
        .every(({ state }) => state === "unreachable"),
    { what: "both are missed" },
  );
  await locker.acquire("other", { waitMs: 50 }).catch(() => {});
  const text = lines.join("\n");
  expect(text).toMatch(/^holdfast: LOST "k\\nholdfast: forged" \(deleted, evicted or flushed/m);
  expect(text).toMatch(/^holdfast: node 127\.0\.0\.1:\d+ is unreachable: /m);
  expect(text).toMatch(/^holdfast: did not acquire "other" after .* QUORUM_UNREACHABLE; 127\.0\.0\.1:/m);
  expect(events.map(({ type }) => type)).toContain("lost");
  expect(lines.every((line) => !line.includes("\n"))).toBe(true);
});

/** The program spawns itself to capture its stderr. */
const PROGRAM = `
import { spawnSync } from "node:child_process";
import { createLocker } from "holdfast";
if (process.env["INNER"] === undefined) {
  const { stdout, stderr } = spawnSync(process.execPath, [process.argv[1] ?? ""], {
    env: { ...process.env, INNER: "1" },
    encoding: "utf8",
  });
  console.log(JSON.stringify({ seen: Number(stdout), said: stderr.split("\\n").filter((line) => line !== "") }));
} else {
  let seen = 0;
  const locker = createLocker({ mode: "memory", observer: () => { seen++; } });
  await locker.using("report", () => {});
  await locker.close();
  console.log(seen);
}
`;

interface Told {
  readonly seen: number;
  readonly said: readonly string[];
}

test.each(["1", "true", "all"])(
  "HOLDFAST_DEBUG=%s logs every event, and the locker's own observer still runs",
  async (on) => {
    const { seen, said } = JSON.parse(await runProgram(PROGRAM, { HOLDFAST_DEBUG: on })) as Told;
    expect(seen).toBe(2);
    expect(said).toEqual([
      expect.stringMatching(/^\d{4}-\d\d-\d\dT[\d:.]+Z holdfast: acquired "report" after .*: fence \d+, .*$/),
      expect.stringMatching(/ holdfast: release of "report" \(released\): held for .*$/),
    ]);
  },
);

test.each(["", "0", "false"])("HOLDFAST_DEBUG='%s' logs nothing", async (off) => {
  const { seen, said } = JSON.parse(await runProgram(PROGRAM, { HOLDFAST_DEBUG: off })) as Told;
  expect([seen, said]).toEqual([2, []]);
});

test("with HOLDFAST_DEBUG, the CLI logs events to stderr and keeps its JSON output valid", async () => {
  const { urls } = await fleet();
  const env = { HOLDFAST_NODES: urls.join(","), HOLDFAST_DEBUG: "1" };
  const { out, err } = await startCli(cleanUp, ["inspect", "k", "--json"], env).end();
  expect(JSON.parse(out)).toMatchObject({ key: "k" });
  expect(new Set(err.match(/\S+ is admitted: may vote/g)).size).toBe(3);
});

test("a debug log to a closed stderr pipe doesn't crash the command", async () => {
  const { urls } = await fleet();
  const script = `"${process.execPath}" build/cli/main.js hold k --max 1500ms --wait 60s --quiet 2> >(head -c 1 >/dev/null); echo "code $?"`;
  const env = { ...process.env, ...PATIENT_ENV, HOLDFAST_NODES: urls.join(","), HOLDFAST_DEBUG: "1" };
  const { stdout } = await promisify(execFile)("bash", ["-c", script], { env, timeout: HANG_MS });
  expect(stdout).toMatch(/^\d{16}\ncode 0\n$/);
});
