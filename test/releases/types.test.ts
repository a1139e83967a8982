/** A strict TypeScript program written for a release still compiles against the shipped declarations, with two compilers. */
import { execFile } from "node:child_process";
import { cpSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

import { afterAll, beforeAll, expect, test } from "vitest";

import { isWhole } from "../harness/extent.ts";
import { type Release, RELEASES, scratchFolder, unpacked } from "./released.ts";
import { notReviewed } from "./reviewed.ts";
import { LINES_BEFORE, linesOf, type Names, programOf } from "./typed-program.ts";

const root = fileURLToPath(new URL("../../", import.meta.url));
const folder = scratchFolder("types");
/** For each program file: its release, and the promise that each line checks. */
const programs = new Map<string, { readonly release: Release; readonly promises: readonly string[] }>();

beforeAll(async () => {
  await buildInto(join(folder, "today"));
  forgetPrivates(join(folder, "today"));
  for (const release of RELEASES) writeProgramsOf(release);
  const compilerOptions = { allowJs: false, checkJs: false, types: ["node"], paths: {} };
  const config = { extends: join(root, "tsconfig.json"), compilerOptions, include: ["*.ts"], exclude: [] };
  writeFileSync(join(folder, "tsconfig.json"), JSON.stringify(config));
});
afterAll(() => rmSync(folder, { recursive: true }));

test.each(isWhole ? ["@typescript/native", "typescript59"] : ["@typescript/native"])(
  "programs written for earlier releases still type-check with %s",
  async (compiler) => {
    expect(programs.size).toBeGreaterThan(RELEASES.length);
    const found = (await compilerErrors(compiler)).map(broken);
    const unexpected = RELEASES.map((release) => [
      release,
      notReviewed(release, causesOf(found.filter((each) => each.release === release))),
    ]);
    expect(unexpected).toEqual(RELEASES.map((release) => [release, []]));
  },
);

/** Builds in a copy of the sources, since other tests may build at the same time. */
async function buildInto(today: string): Promise<void> {
  const copy = join(folder, "copy");
  for (const name of [
    "src",
    "lab",
    "cli",
    "scripts",
    "package.json",
    "package-lock.json",
    "tsconfig.json",
    "tsconfig.build.json",
  ])
    cpSync(join(root, name), join(copy, name), { recursive: true });
  symlinkSync(join(root, "node_modules"), join(copy, "node_modules"));
  await node(join(copy, "scripts", "build.mjs"));
  cpSync(join(copy, "dist"), today, { recursive: true });
  rmSync(copy, { recursive: true });
}

function writeProgramsOf(release: Release): void {
  const released = join(folder, release);
  cpSync(join(unpacked(release), "dist"), released, { recursive: true });
  const classes = forgetPrivates(released);
  allowMore(released);
  giveWorkersTodaysLocker(released);
  const names = JSON.parse(readFileSync(new URL(`${release}/names.json`, import.meta.url), "utf8")) as Names;
  Object.entries(names).forEach(([entry, theirs], index) => {
    const lines = linesOf(entry, theirs, classes);
    const file = `program-${release}-${index}.ts`;
    writeFileSync(
      join(folder, file),
      programOf(lines, `./${release}/${theirs.file}`, `./today/${theirs.file}`),
    );
    programs.set(file, { release, promises: lines.map(({ promise }) => promise) });
  });
}

/**
 * Removes private members, which make a class incompatible with every other. Returns the names of those classes, which programs
 * cannot implement.
 */
function forgetPrivates(declarations: string): ReadonlySet<string> {
  const names = new Set<string>();
  edit(declarations, (text) => {
    for (const [, name = ""] of text.matchAll(/\bclass (\w+)[^{]*\{\s*#private;/g)) names.add(name);
    // A protected member makes its class nominal too. It is compared like a public one.
    return text.replaceAll(/^\s*#private;$|(?<=^\s*)protected /gm, "");
  });
  return names;
}

/** New event types and error codes are not breaking: the docs tell programs to expect them. */
function allowMore(released: string): void {
  const more = (text: string, name: string, added: string) =>
    text.replace(
      `export type ${name} =`,
      `export type ${name} = ${added} | Released${name};\ntype Released${name} =`,
    );
  const today = `import("../today/index.js")`;
  edit(released, (text) =>
    more(
      more(text, "HoldfastErrorCode", `${today}.HoldfastErrorCode`),
      "HoldfastEvent",
      `Exclude<${today}.HoldfastEvent, { readonly type: ReleasedHoldfastEvent["type"] }>`,
    ),
  );
}

/** A program that calls its own `Worker` can pass only a real `Locker`, which has today's methods. Otherwise each new method would fail. */
function giveWorkersTodaysLocker(released: string): void {
  const today = `import(${JSON.stringify(join(folder, "today", "index.js"))})`;
  edit(released, (text) =>
    text.replace(/(?<=interface WorkerWorld \{[^}]*readonly locker: )Locker;/, () => `${today}.Locker;`),
  );
}

function edit(declarations: string, change: (text: string) => string): void {
  for (const name of readdirSync(declarations, { recursive: true, encoding: "utf8" })) {
    if (!name.endsWith(".d.ts")) continue;
    const file = join(declarations, name);
    const text = readFileSync(file, "utf8");
    const changed = change(text);
    if (changed !== text) writeFileSync(file, changed);
  }
}

async function compilerErrors(compiler: string): Promise<readonly string[]> {
  const output = await node(
    join(root, "node_modules", compiler, "bin", "tsc"),
    "-p",
    folder,
    "--pretty",
    "false",
  ).then(
    () => "",
    (error: { readonly stdout: string }) => error.stdout,
  );
  return output.split(/\n(?=\S)/).filter((line) => line.trim() !== "");
}

interface Broken {
  readonly release: Release;
  readonly promise: string;
  /** The compiler's message chain, from the program's line down to the cause. */
  readonly why: readonly string[];
}

function broken(error: string): Broken {
  const [, file = "", line = "", message = ""] =
    /([\w.-]+\.ts)\((\d+),\d+\): error TS\d+: (.*)/s.exec(error) ?? [];
  const program = programs.get(file);
  if (program === undefined) throw new Error(error);
  const promise = program.promises[Number(line) - 1 - LINES_BEFORE] ?? "the program itself";
  return { release: program.release, promise, why: message.trim().split(/\n\s*/) };
}

/** One change breaks every type that contains it, so only the promise closest to the cause is reported. */
function causesOf(all: readonly Broken[]): readonly string[] {
  const nearest = new Map<string, Broken>();
  for (const each of all) {
    const cause = each.why.at(-1) ?? "";
    if (each.why.length < (nearest.get(cause)?.why.length ?? Infinity)) nearest.set(cause, each);
  }
  return [...nearest].map(([cause, { promise }]) => `${promise} is not what it was: ${cause}`);
}

function node(...args: readonly string[]): Promise<{ readonly stdout: string }> {
  return promisify(execFile)(process.execPath, args, { cwd: root, maxBuffer: 2 ** 26 });
}
