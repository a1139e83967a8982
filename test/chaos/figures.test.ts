/** The figures and first lines of real runs: against bounds that no busy machine can move, and counted again from the history file. */
import { readFileSync } from "node:fs";
import { join } from "node:path";

import { afterAll, expect, test } from "vitest";

import type { Figures, HistoryEvent } from "../../lab/chaos/index.ts";
import { chaos, LOCKER, project, removeProjects } from "./project.ts";

afterAll(removeProjects);

const [TTL_MS, AFTER_MS] = [2_000, 6_000];
const ALL = [1, 2, 3];
const HELD = { once: { client: 1, has: "acquired" } };

async function run(scenario: object, args = "", files: Record<string, string> = {}) {
  const work = { kind: "mutex", clients: 3, waitMs: 500 };
  const usual = { name: "known", title: "A known answer.", cluster: { nodes: 3 }, work, expect: {} };
  const all = JSON.stringify([{ ...usual, locker: { ttlMs: TTL_MS }, afterMs: AFTER_MS, ...scenario }]);
  const folder = project({ "known.json": all, ...files });
  const { code, said } = await chaos(folder, `--scenarios known.json ${args}`);
  return { code, said, ...filesOf(folder, "known") };
}

function filesOf(folder: string, name: string) {
  const read = (path: string) => readFileSync(join(folder, "reports", "chaos", path), "utf8");
  const summary = JSON.parse(read("summary.json")) as { lead: string; scenarios: [{ figures: Figures }] };
  const lines = read(`histories/${name}.jsonl`).trim().split("\n");
  const history = lines.map((line) => JSON.parse(line) as HistoryEvent);
  const all = <T extends HistoryEvent["type"]>(type: T) =>
    history.filter((event): event is HistoryEvent & { type: T } => event.type === type);
  const page = read("report.html");
  return { lead: summary.lead, figures: summary.scenarios[0].figures, all, page, junit: read("junit.xml") };
}

/** The runner records the end of a fault and takes the time of the healing without any I/O in between. */
function expectHealedAtOnce(all: ReturnType<typeof filesOf>["all"]): void {
  const ends = [...all("memory-lost"), ...all("condition").filter(({ condition }) => condition === "hung")];
  const delayMs = Number(all("healed")[0]?.at) - Math.max(...ends.map(({ at }) => at));
  expect(delayMs).toBeGreaterThanOrEqual(0);
  expect(delayMs).toBeLessThan(AFTER_MS / 2);
}

test.concurrent(
  "after a quarantine, every figure is what the history shows, and recovery fails its limit",
  async () => {
    const steps = [{ ...HELD, fault: { do: "kill", nodes: ALL }, forMs: 500 }];
    const { code, lead, figures, all, page, junit } = await run({ steps }, '--fail-if "recovery > 100 ms"');
    const [restartAt, healedAt] = [Number(all("fault").at(-1)?.at), Number(all("healed")[0]?.at)];
    const [calls, grants] = [all("acquiring"), all("acquired")];
    const firsts = ["c1", "c2", "c3"].map((name) =>
      Number(grants.find(({ client, at }) => client === name && at >= healedAt)?.at),
    );
    const waits = calls
      .filter(({ mustSucceed }) => !mustSucceed)
      .flatMap((call) => grants.filter(({ op }) => op === call.op).map(({ at }) => at - call.at))
      .sort((a, b) => a - b);
    const percentile = (share: number) => waits[Math.floor(share * waits.length)];
    expect(figures).toMatchObject({
      acquires: calls.length,
      leases: grants.length,
      extensions: all("extended").length,
      losses: all("lost").length,
      faults: { kill: 1, restart: 1 },
      overlapMs: 0,
      acquireMs: { p50: percentile(0.5), p99: percentile(0.99), max: waits.at(-1) },
      recoveryMs: Math.max(...firsts) - healedAt,
    });
    expectHealedAtOnce(all);
    // Empty servers grant nothing for a TTL.
    expect(figures.recoveryMs + healedAt - restartAt).toBeGreaterThan(TTL_MS);
    const refused = `${all("not-acquired").length} of ${calls.length}`;
    expect(page).toContain(`"calls that got no lock">${refused}`);
    expect(page).toContain(`"wait of the calls that got a lock, p50 / p99 ms">`);
    expect([code, lead]).toEqual([1, expect.stringMatching(/^FAILED: beyond the limit "recovery > 100 ms"/)]);
    expect(junit).toContain(`known has ${Math.round(figures.recoveryMs * 10) / 10} ms`);
  },
);

test.concurrent.for([
  ["a repair", [{ ...HELD, fault: { do: "pause", nodes: [1] }, forMs: 500 }], 500],
  ["a fault that passes", [{ ...HELD, fault: { do: "sleep", nodes: [1], ms: 1_000 } }], 1_000],
  ["a fault without a repair", [{ ...HELD, fault: { do: "flush", nodes: [1] } }], 0],
  [
    "a restart that leaves nothing to resume",
    [
      { ...HELD, fault: { do: "pause", nodes: [1] } },
      { afterMs: 500, fault: { do: "restart", nodes: [1] } },
    ],
    500,
  ],
] as const)("a run is healed with %s, and not when its work ends", async ([, steps, lastsMs]) => {
  const { all } = await run({ steps });
  const healedAt = Number(all("healed")[0]?.at);
  // A timer may fire a millisecond early.
  expect(healedAt - Number(all("fault")[0]?.at)).toBeGreaterThan(lastsMs - 5);
  expectHealedAtOnce(all);
});

test.concurrent(
  "the first line quotes a failed check, in the terminal, the report and the summary",
  async () => {
    const folder = project({
      "app.js": `${LOCKER}\nfor (;; await sleep(20)) await locker.using("a", () => sleep(50)).catch(() => {});`,
      "check.mjs": 'export default () => "a seat was sold twice";',
    });
    const { code, said } = await chaos(folder, "--only bad-network --check ./check.mjs -- node app.js");
    const { lead, page } = filesOf(folder, "bad-network");
    expect([code, lead]).toEqual([
      1,
      "FAILED: the check ./check.mjs failed: a seat was sold twice (in bad-network)",
    ]);
    expect(said).toContain(lead);
    expect(page).toContain(`>${lead}</h1>`);
  },
);

test.concurrent("the first line names a worker's crash", async () => {
  const { lead } = await run({ work: { module: "./work.mjs" }, steps: [], afterMs: 0 }, "", {
    "work.mjs":
      'export default ({ locker, key }) => locker.using(key, () => { throw new TypeError("no total"); });',
  });
  expect(lead).toMatch(/^FAILED: the worker of c\d failed: TypeError: no total/);
});
