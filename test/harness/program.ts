/** Runs user programs, which import "holdfast" by name, against the build. Test servers replace the addresses in them. */
import { execFile } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

import { transform } from "rolldown/utils";

import { ENTRIES } from "../../scripts/entries.mjs";

const root = fileURLToPath(new URL("../..", import.meta.url));
const run = promisify(execFile);

/** Generous for a busy machine, but still catches a program that hangs. */
export const HANG_MS = 120_000;

/**
 * The last statement of a program that must exit by itself. It fails with whatever keeps the process alive. The time counts from
 * here, because a busy machine takes seconds to start the program.
 */
export const MUST_EXIT = `setTimeout(() => {
  throw new Error("kept alive by " + process.getActiveResourcesInfo());
}, 5_000).unref();`;

/** Maps import names to modules of src/, without the extension. */
const MODULES: Readonly<Record<string, string>> = Object.fromEntries(
  Object.entries(ENTRIES).map(([file, source]) => [
    `holdfast/${file.replace(/^observe\//, "").replace(/\/?index$/, "")}`.replace(/\/$/, ""),
    source,
  ]),
);

/** Compiles and runs a TypeScript program, and resolves to its output. The program can import `modules` by name, such as "./db.mjs". */
export async function runProgram(
  code: string,
  env: Readonly<Record<string, string>> = {},
  modules: Readonly<Record<string, string>> = {},
): Promise<string> {
  return inTemporaryFolder(async (folder) => {
    await compile(folder, { ...modules, program: code });
    return runInFolder(folder, env);
  });
}

/** Type-checks many small modules, and runs them in turn in one process. Rejects with the output of the compiler or Node. */
export async function runModules(modules: Readonly<Record<string, string>>): Promise<void> {
  await inTemporaryFolder(async (folder) => {
    const paths = Object.entries(MODULES).map(([name, source]) => [
      name,
      [join(root, "src", `${source}.ts`)],
    ]);
    const compilerOptions = { noUnusedLocals: false, paths: Object.fromEntries(paths) as object };
    const config = { extends: join(root, "tsconfig.json"), compilerOptions, include: ["*.mts"], exclude: [] };
    writeFileSync(join(folder, "tsconfig.json"), JSON.stringify(config));
    for (const [name, code] of Object.entries(modules)) writeFileSync(join(folder, `${name}.mts`), code);
    await run(process.execPath, [TSC, "-p", folder]).catch((error: { readonly stdout: string }) => {
      throw new Error(error.stdout);
    });
    const imports = Object.keys(modules).map((name) => `await import("./${name}.mjs");`);
    await compile(folder, { ...modules, program: `${imports.join("\n")}\nprocess.exit();` });
    await runInFolder(folder, {});
  });
}

/** Three installed packages compete for node_modules/.bin/tsc. */
export const TSC = join(root, "node_modules", "@typescript", "native", "bin", "tsc");

/** Strips the types without checking them. */
export async function compile(folder: string, modules: Readonly<Record<string, string>>): Promise<void> {
  for (const [name, text] of Object.entries(modules)) {
    const { code, errors } = await transform(`${name}.mts`, importFromBuild(text), {
      target: "node26",
      decorator: { legacy: true },
    });
    if (errors.length > 0) throw new Error(errors.map(({ message }) => message).join("\n"));
    writeFileSync(join(folder, `${name}.mjs`), code);
  }
}

/** Runs plain JavaScript as it is, until it ends by itself. */
export async function runScript(code: string): Promise<string> {
  return inTemporaryFolder((folder) => {
    writeFileSync(join(folder, "program.mjs"), importFromBuild(code));
    return runInFolder(folder, {});
  });
}

async function inTemporaryFolder<T>(work: (folder: string) => Promise<T>): Promise<T> {
  const folder = mkdtempSync(join(root, "build", "program-"));
  try {
    return await work(folder);
  } finally {
    rmSync(folder, { recursive: true });
  }
}

function importFromBuild(code: string): string {
  return Object.entries(MODULES).reduce(
    (text, [name, source]) =>
      text.replaceAll(`"${name}"`, JSON.stringify(join(root, "build", "src", `${source}.js`))),
    code,
  );
}

async function runInFolder(folder: string, env: Readonly<Record<string, string>>): Promise<string> {
  const { stdout } = await run(process.execPath, [join(folder, "program.mjs")], {
    timeout: HANG_MS,
    env: { ...process.env, ...env },
  });
  return stdout;
}
