/** Limits and defaults in the manual match the code. */
import { readFileSync } from "node:fs";

import { expect, test } from "vitest";

import { EXIT } from "../../src/cli/exit.ts";
import { QUARANTINE_TTL_MS_MAX, quarantineMs } from "../../src/clock/validity.ts";
import { createLocker } from "../../src/index.ts";
import { OPTIONS, resolveOptions, TTL_MS_MIN } from "../../src/options/settings.ts";

const read = (file: string): string => readFileSync(new URL(`../../${file}`, import.meta.url), "utf8");
const { engines, dependencies } = JSON.parse(read("package.json")) as {
  readonly engines: { readonly node: string };
  readonly dependencies: Readonly<Record<string, string>>;
};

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

test("the figures in README.md match the code and the benchmarks", () => {
  const [prose = "", compared = ""] = proseOf("README.md").split(/^## (?:Compared|Documentation)$/m);
  const ports = [...read("docker-compose.yml").matchAll(/127\.0\.0\.1:(71\d\d):/g)].map(([, port]) => port);
  expectFigures(prose, [
    `Node ${engines.node.replace(">=", "")}+`,
    `Redis ${constant("fleet/guard/server-info.ts", "MAJOR_VERSION_MIN")}+`,
    `${ports.length === 5 ? "five" : ports.length} servers on ports ${ports.at(0)} to ${ports.at(-1)}`,
    `ioredis ${majors(dependencies["ioredis"]).split(" ")[0]}+`,
    `first lock after ${quarantineMs(DEFAULTS.quorum.ttlMs, DEFAULTS.quorum) / 1_000} s`,
  ]);

  // Measured figures must appear in the published results.
  const results = read("benchmarks/README.md") + read("docs/performance.md") + read("docs/safety.md");
  const measured = compared.match(/\d[\d.]*(?= (?:to|ms|s)\b)/g) ?? [];
  expect(measured.length).toBeGreaterThan(5);
  for (const figure of measured) expect(results).toMatch(new RegExp(`\\b${figure} m?s\\b`));
});

test("the key limits in SECURITY.md match the code", async () => {
  const prose = proseOf("SECURITY.md");
  await using locker = createLocker({ mode: "memory" });
  const bytes = Number(/at most ([\d,]+) bytes/.exec(prose)?.[1]?.replace(",", ""));
  const keys = Number(/at most (\d+) keys/.exec(prose)?.[1]);
  const several = (count: number) => Array.from({ length: count }, (_, index) => `k${index}`);
  for (const most of ["k".repeat(bytes), several(keys)]) await (await locker.acquire(most)).release();
  for (const more of ["k".repeat(bytes + 1), several(keys + 1)])
    await expect(locker.acquire(more)).rejects.toThrow(RangeError);
  expectFigures(prose, [`${bytes.toLocaleString("en-US")} bytes`, `${keys} keys`]);
});

/** Reads a private constant from the source, so that it needn't be exported for this test. */
function constant(file: string, name: string): number {
  const [, value = ""] = new RegExp(`\\b${name} = ([\\d_.]+)[;,]`).exec(read(`src/${file}`)) ?? [];
  expect(value, `${name} in src/${file}`).not.toBe("");
  return Number(value.replaceAll("_", ""));
}

const HOUR_MS = 3_600_000;
const days = (ms: number): string => (ms === 24 * HOUR_MS ? "a day" : `${ms} ms`);
const oncePer = (name: string): number => constant("locker/once-per.ts", name);

const QUANTITIES: Readonly<Record<string, () => readonly string[]>> = {
  "cli.md": () => [`uses up to ${constant("cli/commands/run.ts", "TTL_MS") / 1_000} s`],
  "concepts.md": () => [`the default of ${DEFAULTS.quorum.ttlMs / 1_000} s`],
  "coordination.md": () => [
    `more than ${constant("locker/semaphore/waiting-calls.ts", "FOREIGN_SLOTS_MAX")} permits`,
    `up to ${constant("options/call-options.ts", "KEYS_MAX")} permits`,
    `${100 * oncePer("KEPT")}% of the period`,
    `defaults to ${days(constant("locker/compute-once.ts", "MAX_HOLD_MS"))}`,
    `${oncePer("PERIODS_MAX")} periods or ${oncePer("MAX_HOLD_MS_MIN") / HOUR_MS} hours`,
  ],
  "faq.md": () => [`key for ${days(DEFAULTS.single.lingerMs)}`],
  "integrations.md": () => [
    `servers for ${100 * constant("plugins/fastify.ts", "PART_OF_TIMEOUT")}%`,
    `at most ${constant("plugins/fastify.ts", "START_MS_MAX") / 1_000} s`,
    `blocks the others for ${days(oncePer("MAX_HOLD_MS_MIN"))}`,
  ],
  "migrating.md": () => [
    `can wait ${days(DEFAULTS.single.lingerMs)}`,
    `at least ${TTL_MS_MIN} ms`,
    `sits out for ${constant("redlock/settings.ts", "quarantineTtlMs") / 1_000} s`,
    `up to ${days(QUARANTINE_TTL_MS_MAX)}`,
  ],
  "once.md": () => [`retry after ${/(\d+) \* 3_600_000/.exec(read("examples/once/payment.ts"))?.[1]} hours`],
  "options.md": () => [
    `at least ${TTL_MS_MIN} ms`,
    `Up to ${constant("options/checks.ts", "NOTE_LENGTH_MAX")} characters`,
  ],
  "safety.md": () => [
    `within ${constant("fleet/guard/node-guard.ts", "PROOF_MS")} ms`,
    `jumps by ${days(DEFAULTS.quorum.fenceTtlMs)}`,
  ],
  "usage.md": () => [
    `up to ${constant("options/call-options.ts", "KEYS_MAX")} keys`,
    `After ${constant("acquire/hand-over.ts", "HAND_OVERS_MAX")} handovers`,
    `or ${constant("acquire/hand-over.ts", "HELD_MS_MAX")} ms`,
    `after ${constant("acquire/pace.ts", "BURST")} consecutive failures`,
    `one attempt every ${constant("acquire/pace.ts", "GAP_MS")} ms`,
  ],
};

test.each(Object.entries(QUANTITIES))("%s quotes the limits and defaults of the code", (page, phrases) => {
  expectFigures(proseOf(`docs/${page}`), phrases());
});

test("performance.md states correctly how long a released lock uses memory", () => {
  expect(read("docs/performance.md")).toContain("until an hour after release");
  expect(constant("fleet/schedule/spent-records.ts", "FORGET_AFTER_MS")).toBe(HOUR_MS);
});

test("options.md lists every option, with its default in each mode", () => {
  const [tables = ""] = read("docs/options.md").split("## Per-call options");
  const rows = [...tables.matchAll(/^\| `(\w+)` +\| (.*?) +\|/gm)];
  expect(rows.map(([, name = ""]) => name).toSorted()).toEqual(Object.keys(OPTIONS).toSorted());
  const withoutFixedDefault = ["mode", "nodes", "shards", "owner", "minValidityMs", "retry"];
  for (const [mode, resolved] of Object.entries(DEFAULTS)) {
    const settings: Record<string, unknown> = { ...resolved, redlockClients: resolved.lingerMs === 0 };
    for (const [, name = "", cell = ""] of rows) {
      if (withoutFixedDefault.includes(name)) continue;
      const [usual = "", exceptMode, exception = ""] = cell.replaceAll(/[`,]/g, "").split(/[;:] /);
      const stated = exceptMode === mode ? exception : usual;
      if (stated === "none") expect(settings[name] ?? "", name).toBe("");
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
