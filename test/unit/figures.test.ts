/**
 * Every figure that README.md and SECURITY.md have in their prose is checked here: a new one needs its source. The limits that other pages give are those of
 * the code.
 */
import { readdirSync, readFileSync } from "node:fs";

import { expect, test } from "vitest";

import { quarantineMs } from "../../src/clock/validity.ts";
import { createLocker } from "../../src/index.ts";
import { resolveOptions } from "../../src/options/settings.ts";

const read = (file: string): string => readFileSync(new URL(`../../${file}`, import.meta.url), "utf8");
const { engines, peerDependencies } = JSON.parse(read("package.json")) as {
  readonly engines: { readonly node: string };
  readonly peerDependencies: Readonly<Record<string, string>>;
};

/** Without programs, pictures, commands and addresses. */
const proseOf = (page: string): string =>
  read(page)
    .replaceAll(/^```[^]*?^```$/gm, "")
    .replaceAll(/`[^`\n]+`|!\[[^\]]*\]|\]\([^)]*\)/g, "");

/** Fails unless the page has each of these phrases and no other figure. */
function expectFigures(prose: string, phrases: readonly string[]): void {
  let rest = prose;
  for (const phrase of phrases) {
    expect(rest).toContain(phrase);
    rest = rest.replaceAll(phrase, "");
  }
  expect(rest.match(/^.*\d.*$/gm) ?? []).toEqual([]);
}

const majors = (range = ""): string =>
  (range.match(/\^\d+(?:\.\d+)?/g) ?? []).join(" and ").replaceAll("^", "");

test("README.md", () => {
  const [prose = "", compared = ""] = proseOf("README.md").split(/^## (?:Compared|Documentation)$/m);
  const ports = [...read("docker-compose.yml").matchAll(/127\.0\.0\.1:(71\d\d):/g)].map(([, port]) => port);
  const [, redis] = /Redis (\S+) or later is needed/.exec(read("src/fleet/server-info.ts")) ?? [];
  expectFigures(prose, [
    `Node ${engines.node.replace(">=", "")}+`,
    `Redis ${redis}+`,
    `${ports.length === 5 ? "five" : ports.length} servers for a quorum, on the ports ${ports.at(0)} to ${ports.at(-1)}`,
    `ioredis ${majors(peerDependencies["ioredis"]).split(" ")[0]}+`,
    `node-redis ${majors(peerDependencies["redis"])}`,
  ]);
  const rules = resolveOptions({ mode: "quorum", nodes: ["redis://a:1"] });
  expect(Math.round(quarantineMs(rules.ttlMs, rules) / 1_000)).toBe(10);
  expect(prose).toContain("A new quorum grants its first lock after ten seconds");

  // Measured: the pages of results have these figures.
  const results = read("benchmarks/README.md") + read("docs/performance.md");
  const measured = compared.match(/\d[\d.]*(?= (?:to|ms|s)\b)/g) ?? [];
  expect(measured.length).toBeGreaterThan(5);
  for (const figure of measured) expect(results).toMatch(new RegExp(`\\b${figure} m?s\\b`));
});

test("SECURITY.md", async () => {
  const prose = proseOf("SECURITY.md");
  await using locker = createLocker({ mode: "memory" });
  const bytes = Number(/at most ([\d ]+) bytes/.exec(prose)?.[1]?.replace(" ", ""));
  const keys = Number(/at most (\d+) keys/.exec(prose)?.[1]);
  const several = (count: number) => Array.from({ length: count }, (_, index) => `k${index}`);
  for (const most of ["k".repeat(bytes), several(keys)]) await (await locker.acquire(most)).release();
  for (const more of ["k".repeat(bytes + 1), several(keys + 1)])
    await expect(locker.acquire(more)).rejects.toThrow(RangeError);
  expectFigures(prose, [`${bytes}`.replace(/(?=...$)/, " ") + " bytes", `${keys} keys`]);
});

/** What pages say, and the constant behind it; times are ms there. A sentence may go, or move to another page. */
test.each([
  [/each call takes up to (\d+) keys/, "options/call-options.ts", "KEYS_MAX"],
  [/works up to (\d+) permits/, "options/call-options.ts", "KEYS_MAX"],
  [/With more than (\d+) permits/, "locker/semaphore/waiting-calls.ts", "FOREIGN_SLOTS_MAX"],
  [/After (\d+) such turns/, "acquire/hand-over.ts", "HAND_OVERS_MAX"],
  [/such turns or (\d+) ms/, "acquire/hand-over.ts", "HELD_MS_MAX"],
  [/after (\d+) failed attempts in a row/, "acquire/pace.ts", "BURST"],
  [/make one attempt every (\d+) ms/, "acquire/pace.ts", "GAP_MS"],
  [/closes it (\d+) s after its last wait/, "acquire/acquirer.ts", "LISTENING_IDLE_MS"],
  [/again after (\d+) s without use/, "cluster/cluster.ts", "IDLE_MS"],
  [/cut after (\d+) characters/, "node/client-name.ts", "CLIENT_NAME_LENGTH_MAX"],
  [/Up to (\d+) characters/, "options/checks.ts", "NOTE_LENGTH_MAX"],
])("docs: %s", (sentence, file, constant) => {
  const [, value = ""] = new RegExp(`const ${constant} = ([\\d_]+);`).exec(read(`src/${file}`)) ?? [];
  const limit = Number(value.replaceAll("_", ""));
  expect(limit).toBeGreaterThan(0);
  const pages = readdirSync(new URL("../../docs", import.meta.url)).filter((name) => name.endsWith(".md"));
  const said = pages.flatMap((page) => sentence.exec(read(`docs/${page}`))?.[1] ?? []);
  for (const figure of said)
    expect(Number(figure)).toBe(sentence.source.includes(" s ") ? limit / 1_000 : limit);
});
