/** Limits and defaults in the manual match the code, and the README's measured figures match the results. */
import { readFileSync } from "node:fs";

import { describe, expect, test } from "vitest";

import { speedClaims } from "../../benchmarks/speed/manual.ts";
import { OUTAGE_MS } from "../../cli/commands/run.ts";
import { EXIT } from "../../cli/exit.ts";
import { planJob } from "../../cli/job/grace.ts";
import { createLocker } from "../../src/index.ts";
import { PART_OF_TIMEOUT, START_MS_MAX } from "../../src/integrations/plugins/application.ts";
import { KEYS_MAX } from "../../src/options/call-options.ts";
import { DAY_MS } from "../../src/options/safety-terms.ts";
import { OPTIONS, resolveOptions } from "../../src/options/settings.ts";
import { EARLY } from "../../src/recipes/periods/period-rule.ts";

const read = (file: string): string => readFileSync(new URL(`../../${file}`, import.meta.url), "utf8");
const { engines, dependencies } = JSON.parse(read("package.json")) as {
  readonly engines: { readonly node: string };
  readonly dependencies: Readonly<Record<string, string>>;
};

/** A constant that its module doesn't export, or a field of one. */
function constant(file: string, name: string): number {
  const [, value] = new RegExp(String.raw`\b${name}(?: =|:) ([\d_.]+)\b`).exec(read(`src/${file}.ts`)) ?? [];
  if (value === undefined) throw new Error(`src/${file}.ts has no number ${name}`);
  return Number(value.replaceAll("_", ""));
}

const nodes = ["redis://a:1"];
const DEFAULTS = {
  quorum: resolveOptions({ mode: "quorum", nodes }),
  single: resolveOptions({ mode: "single", nodes }),
  cluster: resolveOptions({ mode: "cluster", nodes }),
  memory: resolveOptions({ mode: "memory" }),
};

/** Strips code, images, commands and URLs. */
const proseOf = (page: string): string =>
  read(page)
    .replaceAll(/^```[^]*?^```$/gm, "")
    .replaceAll(/`[^`\n]+`|!\[[^\]]*\]|\]\([^)]*\)/g, "");

function expectFigures(prose: string, phrases: readonly string[]): void {
  for (const phrase of phrases) expect(prose).toContain(phrase);
}

const majors = (range = ""): string =>
  (range.match(/\^\d+(?:\.\d+)?/g) ?? []).join(" and ").replaceAll("^", "");

test("the figures in README.md match the code", () => {
  const [prose = ""] = proseOf("README.md").split(/^## Compared$/m);
  expectFigures(prose, [
    `Node ${engines.node.replace(">=", "")}+`,
    `Redis ${constant("single/reading", "MAJOR_VERSION_MIN")}+`,
    `ioredis ${majors(dependencies["ioredis"]).split(" ")[0]}+`,
    `first lock after ${DEFAULTS.quorum.quarantineTtlMs / 1_000} s`,
  ]);
});

/** The cells of the page's table whose head has this text, without the head. */
function tableOf(page: string, head: string): string[][] {
  const table = read(page)
    .match(/(?:^\|.*\n)+/gm)
    ?.find((each) => each.split("\n")[0]?.includes(head));
  if (table === undefined) throw new Error(`${page} has no table with the head "${head}"`);
  const rows = table.trim().split("\n").slice(2);
  return rows.map((row) =>
    row
      .split("|")
      .slice(1, -1)
      .map((cell) => cell.trim()),
  );
}

/** The numbers after the label, for each row whose label matches. A cell that begins with no number gives NaN. */
function figuresOf(table: readonly string[][], label: RegExp): number[][] {
  const rows = table.filter(([first = ""]) => label.test(first));
  if (rows.length === 0) throw new Error(`no row matches ${label}`);
  return rows.map((cells) => cells.slice(1).map((cell) => Number.parseFloat(cell.replace(",", ""))));
}

const column = (rows: readonly number[][], index: number): number[] => rows.map((row) => row[index] ?? NaN);
const most = (values: readonly number[]): string => Math.max(...values).toFixed(1);

const RESULTS = "benchmarks/results.md";

describe("README.md cites the measured figures", () => {
  const [, compared = ""] = proseOf("README.md").split(/^## (?:Compared|Documentation)$/m);
  const results = (label: RegExp) => figuresOf(tableOf(RESULTS, "redlock-universal"), label).flat();

  test("of a server that restarts empty", () => {
    const [own, ...others] = results(/restarts empty/);
    expect(own).toBe(0);
    expectFigures(
      compared,
      others.map((seconds) => `The others had one for ${Math.round(seconds)} s of`),
    );
  });

  test("of a replaced primary", () => {
    const table = tableOf(RESULTS, "holdfast, `strict`");
    expect(new Set(column(figuresOf(table, /./), 0))).toEqual(new Set([0]));
    const others = figuresOf(table, /^(?:Sentinel|Primary)/).flatMap((row) => row.slice(2));
    const [, ttl] = /one run with a (\S+ s) TTL/.exec(read(RESULTS)) ?? [];
    expectFigures(compared, [`With a ${ttl} TTL`, `for up to ${most(others)} s behind Sentinel`]);
  });

  test("of a hand-over", () => {
    const [own, ...others] = results(/^Hand-over/);
    expectFigures(compared, [
      `a median of ${own} ms`,
      `The others take ${Math.min(...others)} to ${Math.max(...others)} ms`,
    ]);
  });

  test("of speed, in the sentences that `npm run bench -- --write` derives from the tables", () => {
    const lines = read("README.md").split("\n");
    for (const claim of speedClaims(read(RESULTS))) expect(lines).toContain(claim);
  });

  test("of a contended key", () => {
    const [, heldMs, held, empty] =
      /hold the key for (\d+) ms reach (.*?) of the best rate\. With empty work, they reach (.*?)\./.exec(
        read(RESULTS),
      ) ?? [];
    expectFigures(compared, [
      `at ${held} of the best rate if they hold it for ${heldMs} ms, and at ${empty} with empty work`,
    ]);
  });
});

test("the key limits in SECURITY.md match the code", async () => {
  const prose = proseOf("SECURITY.md");
  await using locker = createLocker({ mode: "memory" });
  const bytes = Number(/at most ([\d,]+) bytes/.exec(prose)?.[1]?.replace(",", ""));
  const keys = Number(/at most (\d+) keys/.exec(prose)?.[1]);
  const several = (count: number) => Array.from({ length: count }, (_, index) => `k${index}`);
  for (const largest of ["k".repeat(bytes), several(keys)]) await (await locker.acquire(largest)).release();
  for (const more of ["k".repeat(bytes + 1), several(keys + 1)])
    await expect(locker.acquire(more)).rejects.toThrow(RangeError);
  expectFigures(prose, [`${bytes.toLocaleString("en-US")} bytes`, `${keys} keys`]);
});

const HOUR_MS = 3_600_000;
const JOB_HOLD_MS = constant("recipes/periods/once-per", "MAX_HOLD_MS_MIN");
const KEPT_MINUTES = constant("table/calls", "KEPT_US") / 60e6;
const days = (ms: number): string => (ms === 24 * HOUR_MS ? "a day" : `${ms} ms`);

const QUANTITIES: Readonly<Record<string, () => readonly string[]>> = {
  "cli.md": () => {
    const quarantineFor = (what: string, seconds: number) => {
      const { notices } = planJob(
        { mode: "quorum", nodes },
        { graceMs: seconds * 1_000, outageMs: OUTAGE_MS },
      );
      return `${/\d+(?= in all clients)/.exec(notices.join())?.[0]} for ${what} of ${seconds} s`;
    };
    return [quarantineFor("a grace period", 30), quarantineFor("one", 60)];
  },
  "jobs.md": () => [
    `opens ${100 * EARLY}% early`,
    `${constant("recipes/periods/once-per", "PERIODS_MAX")} periods or ${JOB_HOLD_MS / HOUR_MS} hours`,
    `blocks the others for ${days(JOB_HOLD_MS)}`,
  ],
  "performance.md": () => [`${KEPT_MINUTES} minutes after it has expired`],
  "integrations.md": () => [`servers for ${100 * PART_OF_TIMEOUT}%`, `at most ${START_MS_MAX / 1_000} s`],
  "migrating.md": () => [
    `sits out for ${constant("integrations/redlock/settings", "severalServers") / 1_000} s`,
    `up to ${days(DAY_MS)}`,
  ],
  "once.md": () => [`retry after ${/(\d+) \* 3_600_000/.exec(read("examples/once/payment.ts"))?.[1]} hours`],
  "options.md": () => [
    `Up to ${constant("options/checks", "NOTE_LENGTH_MAX")} characters`,
    `the default of ${DEFAULTS.quorum.ttlMs / 1_000} s`,
  ],
  "../spec/keys.md": () => [
    `for ${KEPT_MINUTES} minutes`,
    `over ${constant("table/calls", "CROWD").toLocaleString("en-US")} fields`,
  ],
  "../spec/limits.md": () => [
    `The default of ${100 * DEFAULTS.single.driftFactor}%`,
    `up to ${constant("lease/lease-control", "DOUBT_MS") / 1_000} s more`,
  ],
  "start.md": () => {
    const ports = [...read("docker-compose.yml").matchAll(/127\.0\.0\.1:(71\d\d):/g)].map(([, port]) => port);
    return [
      `${ports.length === 5 ? "five" : ports.length} servers on ports ${ports.at(0)} to ${ports.at(-1)}`,
      `by default ${DEFAULTS.single.ttlMs / 1_000} s`,
    ];
  },
  "usage.md": () => [
    `up to ${KEYS_MAX} keys`,
    `up to ${KEYS_MAX} permits`,
    `defaults to ${days(constant("recipes/compute-once", "MAX_HOLD_MS"))}`,
    `${DEFAULTS.single.waitMs / 1_000} s; ${DEFAULTS.quorum.waitMs / 1_000} s on a quorum`,
  ],
  "../spec/calls.md": () => [
    `more than ${constant("recipes/semaphore/waiting-calls", "SAMPLE_SIZE")} permits`,
    `at least ${100 * constant("recipes/periods/period-rule", "LEAST_HOLD")}% of the period`,
    `${constant("recipes/periods/period-rule", "PERIODS_REMEMBERED")} late periods in a row`,
    `${constant("recipes/periods/stored-schedule", "PERIODS_STORED")} periods without a run`,
    `After ${constant("waiting/lines", "HAND_OVERS_MAX")} handovers`,
    `or ${constant("waiting/lines", "HAND_OVERS_MS_MAX")} ms`,
    `after ${constant("waiting/search", "failures")} consecutive failures`,
    `one attempt every ${constant("waiting/search", "ms")} ms`,
  ],
};

test.each(Object.entries(QUANTITIES))("%s quotes the limits and defaults of the code", (page, phrases) => {
  expectFigures(proseOf(`docs/${page}`), phrases());
});

test("the idle commands of a month follow from the time between check-ups", () => {
  const quietMs = constant("quorum/upkeep", "quiet");
  const monthly = (100 * Math.round((30 * DAY_MS) / quietMs / 100)).toLocaleString("en-US");
  expectFigures(proseOf("spec/servers.md"), [`every ${quietMs / 1_000} s`, `about ${monthly} a month`]);
  expectFigures(proseOf("docs/performance.md"), [`one command every ${quietMs / 1_000} s`]);
  expectFigures(proseOf("README.md"), [`about ${monthly} commands a month`]);
});

test("options.md lists every option, with its default in each mode", () => {
  const [tables = ""] = read("docs/options.md").split("## Per-call options");
  const rows = [...tables.matchAll(/^\| `(\w+)` +\| (.*?) +\|/gm)];
  expect(rows.map(([, name = ""]) => name).toSorted()).toEqual(Object.keys(OPTIONS).toSorted());
  const withoutFixedDefault = ["mode", "nodes", "shards", "owner", "minValidityMs", "retry"];
  for (const [mode, resolved] of Object.entries(DEFAULTS)) {
    const settings: Record<string, unknown> = { ...resolved, redlockClients: resolved.hasForeignClients };
    for (const [, name = "", cell = ""] of rows) {
      if (withoutFixedDefault.includes(name)) continue;
      const [usual = "", exceptMode, exception = ""] = cell.replaceAll(/[`,]/g, "").split(/[;:] /);
      const stated = exceptMode === mode ? exception : usual;
      if (stated === "none") expect(settings[name] ?? "", name).toBe("");
      else if (stated === "no limit") expect(settings[name], name).toBe(2 ** 52);
      else
        expect(String(settings[name]), `${name} in ${mode}`).toBe(
          stated in settings ? String(settings[stated]) : stated,
        );
    }
  }
});

test("cli.md lists every exit code", () => {
  const codes = [...read("docs/cli.md").matchAll(/^\| (\d+) /gm)].map(([, code]) => Number(code));
  expect(codes).toEqual(Object.values(EXIT));
});
