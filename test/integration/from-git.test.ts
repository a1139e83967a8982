/** npm makes a working package from a clone that has no build. */
import { execFile } from "node:child_process";
import {
  appendFileSync,
  cpSync,
  mkdirSync,
  readdirSync,
  existsSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

import { afterAll, beforeAll, expect, test } from "vitest";

const root = fileURLToPath(new URL("../..", import.meta.url));
const run = promisify(execFile);
/** Two builds of the whole package, on a machine that may be busy. */
const BUILD_MS = 900_000;
const folder = mkdtempSync(join(tmpdir(), "holdfast-git-"));
afterAll(() => rmSync(folder, { recursive: true }));

const IN_GIT = [
  ".npmrc",
  "package.json",
  "package-lock.json",
  "tsconfig.json",
  "tsconfig.build.json",
  "scripts",
  "src",
  "lab",
  "cli",
  "test/package.json",
];

/** Copies the work tree, including uncommitted changes. */
function clone(name: string, modules: string | undefined): string {
  const place = join(folder, name);
  for (const each of IN_GIT) cpSync(join(root, each), join(place, each), { recursive: true });
  if (modules !== undefined) symlinkSync(modules, join(place, "node_modules"));
  return place;
}

/** Runs `prepare` as npm does for the given npm command. */
function prepare(
  cwd: string,
  command: string,
): Promise<{ readonly stdout: string; readonly stderr: string }> {
  // Nothing listens there, and one try is enough.
  const noRegistry = { npm_config_registry: "http://127.0.0.1:1", npm_config_fetch_retries: "0" };
  const cache = { npm_config_cache: join(folder, "cache") };
  const env = { ...process.env, ...noRegistry, ...cache, npm_command: command };
  return run(process.execPath, ["scripts/build.mjs", "--if-needed"], { cwd, env });
}

/** Links the installed packages, except the optional peers: a clone has them only once it has run the tests. */
function withoutPeers(): string {
  const modules = join(folder, "modules");
  const { peerDependencies } = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as {
    peerDependencies: object;
  };
  const peers = Object.keys(peerDependencies).map((name) => name.split("/")[0]);
  mkdirSync(modules);
  for (const name of readdirSync(join(root, "node_modules")))
    if (!peers.includes(name)) symlinkSync(join(root, "node_modules", name), join(modules, name));
  return modules;
}

let built: string;
beforeAll(async () => {
  built = clone("built", withoutPeers());
  await run("npm", ["run", "--silent", "prepare"], { cwd: built });
}, BUILD_MS);

test("npm pack produces a working package without development-only manifest fields", async () => {
  const before = readFileSync(join(built, "package.json"), "utf8");
  const { stdout } = await run("npm", ["pack", "--json"], { cwd: built });
  const [{ files, filename }] = JSON.parse(stdout) as [
    { files: readonly { readonly path: string }[]; filename: string },
  ];
  const { stdout: packed } = await run("tar", ["-xzOf", filename, "package/package.json"], { cwd: built });
  const published = Object.keys(JSON.parse(packed) as object);
  expect(published).toContain("exports");
  for (const own of ["scripts", "devDependencies", "workspaces", "repository"])
    expect(published).not.toContain(own);
  expect(readFileSync(join(built, "package.json"), "utf8")).toBe(before);
  const paths = files.map(({ path }) => path);
  for (const path of [
    "dist/index.js",
    "dist/commonjs/index.js",
    "dist/commonjs/index.d.ts",
    "dist/cli/main.js",
  ])
    expect(paths).toContain(path);
  const program = `import { createLocker } from "holdfast";
    const locker = createLocker({ mode: "memory" });
    console.log(await locker.using("k", ({ fence }) => fence > 0));
    await locker.close();`;
  const ran = await run(process.execPath, ["--input-type=module", "-e", program], { cwd: built });
  expect(ran.stdout).toBe("true\n");
});

test.each([
  ["https://name:secret@github.com/holdfast/holdfast", "git+https://github.com/holdfast/holdfast.git"],
  ["https://git.example.internal/holdfast.git", undefined],
  ["git@github.com:holdfast/holdfast.git", "git+https://github.com/holdfast/holdfast.git"],
  ["git@git.example.internal:holdfast.git", undefined],
])("packing a clone of %s sets the repository URL to %s", async (remote, url) => {
  const place = clone("remote", undefined);
  await run("git", ["init", "--quiet"], { cwd: place });
  await run("git", ["remote", "add", "origin", remote], { cwd: place });
  await run(process.execPath, ["scripts/manifest.mjs"], { cwd: place });
  const { repository } = JSON.parse(readFileSync(join(place, "package.json"), "utf8")) as {
    repository?: { url: string };
  };
  rmSync(place, { recursive: true });
  expect(repository?.url).toBe(url);
});

test("prepare skips the build if dist is current or under npm ci, and reports an unreachable registry", async () => {
  const marker = join(built, "dist", "marker");
  writeFileSync(marker, "");
  await prepare(built, "install");
  expect(existsSync(marker), "dist/ was up to date").toBe(true);

  const inClone = clone("ci", join(root, "node_modules"));
  expect(await prepare(inClone, "ci")).toEqual({ stdout: "", stderr: "" });
  const fresh = clone("fresh", undefined);
  await expect(prepare(fresh, "pack")).rejects.toThrow(
    "setup: the npm registry http://127.0.0.1:1 does not answer (ECONNREFUSED)",
  );
  for (const place of [inClone, fresh]) expect(existsSync(join(place, "dist"))).toBe(false);
});

test("prepare rebuilds if a source file is newer than dist", async () => {
  const marker = join(built, "dist", "marker");
  writeFileSync(marker, "");
  const later = new Date(Date.now() + 60_000);
  utimesSync(join(built, "src", "index.ts"), later, later);
  await prepare(built, "install");
  expect(existsSync(marker)).toBe(false);
});

test.each([
  ["code", 'export { default as undeclared } from "express";'],
  ["types", 'export type { Express } from "express";'],
])("the build fails if shipped %s would need an undeclared package", async (name, line) => {
  const place = clone(name, join(root, "node_modules"));
  appendFileSync(join(place, "src", "index.ts"), line);
  await expect(prepare(place, "pack")).rejects.toThrow(/must declare.*\n.* imports express/);
});
