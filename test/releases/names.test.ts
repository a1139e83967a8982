/** Every name in the last release's manual and help still exists. */
import { readFileSync } from "node:fs";

import { expect, test } from "vitest";

import { startFleet } from "../harness/fleet.ts";
import { pagesOf } from "../harness/manual.ts";
import { pathOf } from "../stored/versions.ts";
import { commandLineNames, declaredNames, metricNames, variableNames } from "./names.ts";
import { type Build, CHECKOUTS, RELEASE } from "./release.ts";

const code = pagesOf(CHECKOUTS.released).flatMap(([, text]) => text.match(/```.*?```|`[^`]+`/gs) ?? []);
const words = new Set([/\w+/g, /[\w/-]+/g].flatMap((word) => code.join(" ").match(word) ?? []));
/** The manual gives a rule for the options' variables, and spells out only a few. */
const config = JSON.parse(readFileSync(pathOf(RELEASE.version, "config.json"), "utf8")) as object;
for (const [option, value] of Object.entries(config))
  if (typeof value !== "object") words.add(`HOLDFAST_${option.replaceAll(/[A-Z]/g, "_$&").toUpperCase()}`);

const variables = [...words].filter((word) => /^HOLDFAST_\w+$/.test(word));

/** Shows that the search finds names at all. */
const ONE_OF_EACH_KIND = [
  "holdfast/redlock",
  "holdfast: createLocker",
  "Lease.fence",
  "the member ttlMs",
  'the value "strict"',
  "HOLDFAST_CONFIG",
  "HOLDFAST_KEY_PREFIX",
  "holdfast_leases",
  "holdfast_fleet_quorum",
  "holdfast run --key",
];

async function namesOf(build: Build) {
  await using servers = await startFleet(1);
  const checkout = CHECKOUTS[build];
  const metrics = await metricNames(checkout, servers.urls[0] ?? "");
  return {
    inCode: new Map([
      ...metrics,
      ...declaredNames(checkout, (name) => words.has(name)),
      ...(await variableNames(checkout, variables)),
    ]),
    inHelp: commandLineNames(checkout),
  };
}

test("today's package has every documented entry, export, member, value, variable, metric, command and flag", async () => {
  const [released, today] = [await namesOf("released"), await namesOf("today")];
  /** A type that no page names may be renamed or split. Its members must still exist somewhere. */
  const isDocumented = (name: string, word: string) =>
    words.has(word) && words.has(/^(\w+)\./.exec(name)?.[1] ?? word);
  const documented = [...released.inCode]
    .filter(([name, word]) => isDocumented(name, word))
    .map(([name]) => name);
  const promised = [...new Set([...documented, ...released.inHelp])];
  expect(ONE_OF_EACH_KIND.filter((name) => !promised.includes(name))).toEqual([]);
  const present = new Set([...today.inCode.keys(), ...today.inHelp]);
  expect(promised.filter((name) => !present.has(name)).toSorted()).toEqual(
    Object.keys(RELEASE.differences.names).toSorted(),
  );
});
