/** docs/audit.md agrees with the source, and random mutants outside its kernel are harmless. */
import { spawnSync } from "node:child_process";
import { cpSync, existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";

import { expect, onTestFinished, test } from "vitest";

import { kernelFiles } from "../../scripts/kernel.mjs";
import { extent } from "../harness/extent.ts";

function run(cwd: string, program: string, ...args: string[]) {
  const { status, stdout, stderr } = spawnSync(process.execPath, [resolve(program), ...args], {
    cwd,
    encoding: "utf8",
  });
  return { status, output: stdout + stderr };
}

const mutate = (folder: string, args: string) =>
  run(folder, "build/test/mutants/random.js", ...args.split(" "));

/** Minutes of processor time, which a busy machine multiplies. The timeout only catches a hang. */
const COMPUTING = { timeout: 1_800_000 };

function copy(): string {
  const folder = mkdtempSync(join(tmpdir(), "holdfast-kernel-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  for (const path of ["src", "test/mutants", "docs/audit.md"])
    cpSync(path, join(folder, path), { recursive: true });
  return folder;
}

const PAGE = readFileSync("docs/audit.md", "utf8");

/** The promises in a text such as "S1", "S1 and S2" or "S1–S3". */
function promisesIn(text: string): string[] {
  return text.replace(/S1(?: to |–)S3/, "S1 S2 S3").match(/S\d/g) ?? [];
}

/** The promises that a file's first comment names; none for a file outside the kernel. */
function promisesInHeaderOf(file: string): string[] {
  const [header = ""] =
    /^(?:\/\*\*[^]*?\*\/|--\[\[[^]*?\]\])/.exec(readFileSync(`src/${file}`, "utf8")) ?? [];
  const [, promises = ""] = /Kernel: (.*?) hangs? on this file[^]*?\(docs\/audit\.md\)/.exec(header) ?? [];
  return promisesIn(promises);
}

test("a file says in its header that it is in the kernel exactly if the table lists it", () => {
  const files = readdirSync("src", { recursive: true, encoding: "utf8" }).filter((file) =>
    /\.(ts|lua)$/.test(file),
  );
  expect(files.filter((file) => promisesInHeaderOf(file).length > 0).sort()).toEqual(kernelFiles().sort());
});

test("the header of a kernel file names only promises of its row in the table", () => {
  const rows = [...PAGE.matchAll(/^\| `src\/([\w/]*)` +\|([^|]+)\|([^:]+):/gm)];
  expect(rows).not.toEqual([]);
  for (const [, folder, files = "", promises = ""] of rows)
    for (const [file] of files.matchAll(/[\w/-]+\.(?:ts|lua)/g))
      expect(promisesIn(promises), file).toEqual(
        expect.arrayContaining(promisesInHeaderOf(`${folder}${file}`)),
      );
});

test("every trusted file on the page exists, and is outside the kernel", () => {
  const [, section = ""] = /## Code that the kernel trusts([^]*?)\n## /.exec(PAGE) ?? [];
  const cells = [...section.matchAll(/^\|([^|]+)/gm)].map(([, cell]) => cell).join("");
  const paths = cells.match(/[\w-]+\/[\w/.-]*/g) ?? [];
  expect(paths).toContain("fleet/redis-node.ts");
  expect(paths.filter((path) => !existsSync(`src/${path}`) || kernelFiles().includes(path))).toEqual([]);
});

test(
  "mutation runs catch sampled bugs in the kernel, and find no unsafe mutant outside it",
  COMPUTING,
  () => {
    const count = extent(4, 24);
    const { status, output } = mutate(".", `--seeded ${count} --outside ${count}`);
    expect(output).toMatch(new RegExp(`seeded: ${count} of \\d+ tried: .* 0 missed`));
    expect(output).toMatch(new RegExp(`outside: ${count} of \\d+ tried: 0 unsafe`));
    expect(status).toBe(0);
  },
);

test("mutation runs expose a safety-critical file that is missing from the kernel list", COMPUTING, () => {
  const folder = copy();
  const page = join(folder, "docs/audit.md");
  writeFileSync(page, readFileSync(page, "utf8").replace("`lock-keys.ts`", ""));
  const lines = readFileSync("src/lease/lock-keys.ts", "utf8").split("\n");
  const line = lines.findIndex((text) => text.includes("shared === true")) + 1;
  const { status, output } = mutate(folder, `--only lock-keys.ts:${line}:`);
  expect(output).toMatch(/unsafe src\/lease\/lock-keys\.ts.* S[123]/);
  expect(status).toBe(1);
});
