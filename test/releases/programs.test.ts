/** The programs in the last release's manual and examples compile and run with today's code. */
import { readFileSync } from "node:fs";
import { basename, join } from "node:path";

import { afterAll, beforeAll, expect, test } from "vitest";

import { filesIn } from "../../scripts/sources.mjs";
import { dockerUnavailable } from "../harness/docker-cluster.ts";
import { type ManualServers, snippetsOf, startManualServers, typeCheck } from "../harness/manual.ts";
import { runProgram } from "../harness/program.ts";
import { CHECKOUTS, RELEASE } from "./release.ts";

const read = (path: string) => readFileSync(join(CHECKOUTS.released, path), "utf8");
const isListed = (name: string) => name in RELEASE.differences.programs;

const snippets = (["js", "ts"] as const).flatMap((language) => snippetsOf(CHECKOUTS.released, language));
const examples = filesIn("examples", ".ts", CHECKOUTS.released).map((name) => ({ name, code: read(name) }));
/** The release's own test has a table of the examples that run alone, with what each prints. */
const outputs = [
  ...read("test/integration/examples.test.ts").matchAll(/^ {2}"([\w-]+\.ts)":\s+\/(.+)\/,$/gm),
].map(([, file = "", output = ""]) => ({ name: `examples/${file}`, output: new RegExp(output) }));
const withoutDocker = await dockerUnavailable();

let servers: ManualServers;
beforeAll(async () => {
  servers = await startManualServers();
});
afterAll(() => servers.stop());

/** A listed program must fail, so that the list holds nothing stale. */
async function expectAsListed(name: string, run: Promise<unknown>): Promise<void> {
  await (isListed(name) ? expect(run, `${name} is listed as a difference`).rejects.toThrow() : run);
}

test("the release has snippets, and an expected output for each example", () => {
  expect(new Set(snippets.map(({ language }) => language))).toEqual(new Set(["js", "ts"]));
  const alone = examples.map(({ name }) => name).filter((name) => name === `examples/${basename(name)}`);
  expect(outputs.map(({ name }) => name)).toEqual(alone);
});

test("its TypeScript programs type-check", async () => {
  const typed = [...snippets.filter(({ language }) => language === "ts"), ...examples];
  const modules = typed
    .filter(({ name }) => !isListed(name))
    .map(({ name, code }) => [
      basename(name, ".ts").replaceAll(/\W+/g, "-"),
      code.replaceAll(/(?<=from "\.\/\w+)\.ts"/g, '.mjs"'),
    ]);
  expect(new Set(modules.map(([name]) => name)).size).toBe(modules.length);
  await typeCheck(Object.fromEntries(modules) as Record<string, string>);
});

test.each(snippets)("$name runs", (snippet) => expectAsListed(snippet.name, servers.run(snippet)));

test.for(outputs)("$name prints what it did", async ({ name, output }, { skip }) => {
  skip(name === "examples/testcontainers.ts" && withoutDocker !== undefined, withoutDocker);
  const env = {
    HOLDFAST_MODE: "quorum",
    HOLDFAST_NODES: servers.urls.join(),
    QUEUE_URL: servers.urls[0] ?? "",
  };
  await expectAsListed(
    name,
    runProgram(read(name), env).then((printed) => expect(printed).toMatch(output)),
  );
});
