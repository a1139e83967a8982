/** The published package in user projects: ESM and CommonJS, two TypeScript majors, with and without Node's types. */
import { execFile } from "node:child_process";
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

import { afterAll, beforeAll, describe, expect, test } from "vitest";

import { kernelFiles } from "../../scripts/kernel.mjs";
import { filesIn as sourceFilesIn } from "../../scripts/sources.mjs";
import { startCluster } from "../../lab/chaos/servers/cluster.ts";
import { TSC } from "../harness/program.ts";

const root = fileURLToPath(new URL("../..", import.meta.url));
const run = promisify(execFile);
const project = mkdtempSync(join(tmpdir(), "holdfast-package-"));
const installed = join(project, "node_modules", "holdfast");

interface Packed {
  readonly filename: string;
  readonly version: string;
  readonly unpackedSize: number;
  readonly files: readonly { readonly path: string }[];
}
let packed: Packed;

/** Packages that users install alongside. */
const NEIGHBOURS = [
  "ioredis",
  "cluster-key-slot",
  "prom-client",
  "@opentelemetry/api",
  "redis",
  "@types/node",
  "undici-types",
  "fastify",
  "@nestjs/common",
  "@nestjs/core",
  "rxjs",
];

beforeAll(async () => {
  await run(process.execPath, ["scripts/build.mjs", "--if-needed"], { cwd: root });
  const { stdout } = await run("npm", ["pack", "--json", "--ignore-scripts", "--pack-destination", project], {
    cwd: root,
  });
  [packed] = JSON.parse(stdout) as [Packed];
  mkdirSync(installed, { recursive: true });
  await run("tar", ["-xzf", join(project, packed.filename), "--strip-components=1", "-C", installed]);
  for (const name of NEIGHBOURS) {
    const place = join(project, "node_modules", name);
    mkdirSync(dirname(place), { recursive: true });
    symlinkSync(join(root, "node_modules", name), place);
  }
});
afterAll(() => rmSync(project, { recursive: true }));

const { exports: EXPORTS } = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as {
  exports: object;
};
const ENTRIES = Object.keys(EXPORTS)
  .filter((path) => path !== "./package.json")
  .map((path) => path.slice(1));
/** The code or the types of these entries import an optional peer. */
const NEED_PEERS = ["/fastify", "/nestjs", "/opentelemetry", "/prometheus"];

test("the package contains the required files, and no tests", () => {
  const files = packed.files.map(({ path }) => path);
  for (const file of [
    "package.json",
    "README.md",
    "LICENSE",
    "CHANGELOG.md",
    "SECURITY.md",
    "docs/troubleshooting.md",
    "dist/index.js",
    "dist/index.d.ts",
    "dist/cli/main.js",
  ])
    expect(files).toContain(file);
  const shims = sourceFilesIn("lab", ".c");
  expect(shims).not.toEqual([]);
  for (const file of shims) expect(files).toContain(`dist/commonjs/${file}`);
  expect(files.filter((file) => /\/test\/|\.test\.|benchmark/.test(file))).toEqual(["benchmarks/results.md"]);
  // An alarm for something packed by mistake, such as a dependency.
  expect(packed.unpackedSize).toBeLessThan(4_700_000);
});

describe("for an auditor", () => {
  const textOf = (file: string): string => readFileSync(join(installed, file), "utf8");
  const filesIn = (pattern: RegExp): string[] =>
    packed.files.map(({ path }) => path).filter((path) => pattern.test(path));

  /** The modules in a built file, as paths in the repository. */
  function sourcesOf(file: string): string[] {
    return textOf(file).match(/(?<=^\/\/ )(?:src|lab|cli)\/\S+\.ts$/gm) ?? [];
  }

  test("every path that a packed page names is in the package", () => {
    // Paths in src/ are those of a clone, and `npm run lint` finds a dead one.
    const path =
      /`((?:dist|docs|lab|cli|test|scripts|spec|benchmarks|demo|examples|site)\/[\w./-]*|[A-Z]+\.md)`/g;
    const isPacked = (named: string) =>
      packed.files.some((file) => `/${file.path}/`.includes(`/${named.replace(/\/$/, "")}/`));
    const named = filesIn(/\.md$/).flatMap((page) =>
      [...textOf(page).matchAll(path)].map(([, file = ""]) => ({ page, file })),
    );
    expect(named).not.toEqual([]);
    expect(named.filter(({ file }) => !isPacked(file))).toEqual([]);
  });

  test("the library's built modules name their sources, and have no source maps", () => {
    const sources = filesIn(/^dist\/commonjs\/lock\/.*\.js$/).flatMap(sourcesOf);
    expect(sources).toEqual(expect.arrayContaining([expect.stringMatching(/^src\//)]));
    expect(sources.filter((source) => !existsSync(join(root, source)))).toEqual([]);
    expect(filesIn(/\.map$/)).toEqual([]);
  });

  test("the built files keep the lock, the command line and the laboratory apart", () => {
    const built = filesIn(/^dist\/.*\.js$/);
    const foreign = built.flatMap((file) =>
      /^dist\/commonjs\/(?:cli|lab|sim|chaos)\//.test(file)
        ? []
        : (textOf(file).match(/^\/\/ (?:cli|lab)\/.*/gm) ?? []),
    );
    expect(foreign).toEqual([]);
    expect(textOf("dist/commonjs/lab/simulation.js")).toMatch(/^\/\/ lab\//m);
    const kernel = new Set(kernelFiles(root).map((file) => `src/${file}`));
    const withKernel = built.filter((file) => sourcesOf(file).some((source) => kernel.has(source)));
    expect(new Set(withKernel.map(dirname))).toEqual(new Set(["dist/commonjs/lock"]));
    expect(withKernel).toContain("dist/commonjs/lock/library.js");
  });

  /** The packages that are bundled into a built file. */
  function packagesIn(file: string): string[] {
    const text = readFileSync(resolve(installed, file), "utf8");
    return [...text.matchAll(/^\/\/.*node_modules\/((?:@[^/]+\/)?[^/]+)\//gm)].map(([, name = ""]) => name);
  }

  test("every bundled package has its license in the package", () => {
    const bundled = new Set(filesIn(/^dist\/.*\.js$/).flatMap(packagesIn));
    expect(bundled).toContain("get-east-asian-width");
    for (const name of bundled) expect(textOf("dist/LICENSES.txt")).toContain(`=== ${name} `);
  });

  test("an application loads nothing of the command line, its libraries or the laboratory", async () => {
    const entries = ENTRIES.filter((entry) => !["/sim", "/chaos"].includes(entry));
    const program = `Promise.all(${JSON.stringify(entries)}.map((entry) => import("holdfast" + entry)))
      .then(() => console.log(Object.keys(require.cache).join("\\n")));`;
    const { stdout } = await run(process.execPath, ["-e", program], { cwd: project });
    expect(stdout).toContain(join("holdfast", "dist", "commonjs", "lock"));
    expect(stdout).not.toMatch(/holdfast.dist.commonjs.(?:cli|lab)/);
    const loaded = stdout.split("\n").filter((file) => /holdfast.dist.commonjs/.test(file));
    expect(new Set(loaded.flatMap(packagesIn))).toEqual(new Set(["jsonc-parser", "leven", "uuid"]));
  });

  test("the files that every application loads are ASCII, which loads faster", () => {
    for (const name of ["basics", "library"])
      expect(textOf(`dist/commonjs/lock/${name}.js`).match(/\P{ASCII}/gu), name).toBeNull();
  });

  test("a stack trace names the function as the source does", async () => {
    const program =
      'try { require("holdfast").createLocker({}); } catch (error) { console.log(error.stack); }';
    const { stdout } = await run(process.execPath, ["-e", program], { cwd: project });
    expect(stdout).toMatch(/at \S*createLocker \(.*library\.js:/);
  });
});

test("the package includes every doc page that its messages refer to", () => {
  const code = readdirSync(join(installed, "dist"), { recursive: true, encoding: "utf8" })
    .filter((file) => file.endsWith(".js"))
    .map((file) => readFileSync(join(installed, "dist", file), "utf8"));
  const pages = new Set(code.flatMap((text) => text.match(/\bdocs\/[\w-]+\.\w+/g) ?? []));
  expect(pages).toContain("docs/troubleshooting.md");
  expect([...pages].filter((page) => !existsSync(join(installed, page)))).toEqual([]);
});

describe("at run time", () => {
  const work = `
    const locker = createLocker({ mode: "memory" });
    await locker.using("a", (lease) => console.log(lease.fence > 0));
    await locker.close();`;

  test("every entry point can be imported as ESM, and a lock works", async () => {
    writeFileSync(
      join(project, "esm.mjs"),
      `${ENTRIES.map((entry) => `await import("holdfast${entry}");`).join("\n")}
      import { createLocker } from "holdfast";${work}`,
    );
    const { stdout, stderr } = await run(process.execPath, ["esm.mjs"], { cwd: project });
    expect([stdout, stderr]).toEqual(["true\n", ""]);
  });

  test("the README's first program runs against the packed package", async () => {
    const [, program = ""] =
      /```js\n(.*?)```/s.exec(readFileSync(join(installed, "README.md"), "utf8")) ?? [];
    const address = "redis://localhost:6379";
    expect(program).toContain(address);
    await using cluster = await startCluster(1);
    writeFileSync(join(project, "lock.mjs"), program.replaceAll(address, cluster.urls[0] ?? ""));
    const { stdout } = await run(process.execPath, ["lock.mjs"], { cwd: project });
    expect(stdout).toMatch(/^invoice:42 is locked, fencing token \d{16}, aborted: false\n$/);
  });

  test("every CommonJS entry point loads and a lock works without require(esm), as in Jest", async () => {
    // Nest 12 is an ES module itself.
    const entries = ENTRIES.filter((entry) => entry !== "/nestjs");
    writeFileSync(
      join(project, "cjs.cjs"),
      `${entries.map((entry) => `require("holdfast${entry}");`).join("\n")}
      const { createLocker } = require("holdfast");
      const { default: Redlock } = require("holdfast/redlock");
      (async () => {${work} console.log(typeof Redlock); })();`,
    );
    const { stdout } = await run(process.execPath, ["--no-experimental-require-module", "cjs.cjs"], {
      cwd: project,
    });
    expect(stdout).toBe("true\nfunction\n");
  });

  test("memory mode does not load ioredis", async () => {
    writeFileSync(
      join(project, "memory.cjs"),
      `const { createLocker } = require("holdfast");
      const loaded = () => Object.keys(require.cache).filter((file) => /node_modules.ioredis/.test(file)).length > 0;
      (async () => {${work}
      console.log(loaded());
      await createLocker({ mode: "single", nodes: [{ host: "127.0.0.1", port: 1 }] }).close();
      console.log(loaded()); })();`,
    );
    const { stdout } = await run(process.execPath, ["memory.cjs"], { cwd: project });
    expect(stdout).toBe("true\nfalse\ntrue\n");
  });

  test("the thread for maxBlockMs runs the installed ioredis", async () => {
    const own = mkdtempSync(join(tmpdir(), "holdfast-thread-"));
    const flags = ["--prefer-offline", "--no-audit", "--no-fund", "--ignore-scripts", "--prefix", own];
    await run("npm", ["install", ...flags, join(project, packed.filename)]);
    const ioredis = join(own, "node_modules", "ioredis", "built", "index.js");
    const note = `require("node:fs").writeSync(1, require("node:worker_threads").isMainThread ? "main " : "thread ");`;
    writeFileSync(ioredis, `${readFileSync(ioredis, "utf8")}\n${note}`);
    const program = `const locker = require("holdfast").createLocker({ mode: "single", nodes: [{ host: "127.0.0.1", port: 1 }] });
      locker.using("k", { maxBlockMs: 100, waitMs: 0 }, () => {}).catch(() => locker.close());`;
    const { stdout } = await run(process.execPath, ["-e", program], { cwd: own });
    expect(stdout).toBe("main thread ");
  });

  test("chaos scenarios find their helper programs when loaded through CommonJS", async () => {
    writeFileSync(
      join(project, "chaos.cjs"),
      `const { runScenarios } = require("holdfast/chaos");
      const steps = [{ once: { client: 1, has: "acquired" }, fault: { do: "kill a client", clients: [1] } }];
      runScenarios([{ name: "holder-killed", title: "A holder is killed.", work: { kind: "mutex" }, steps, expect: { outcomes: [{ is: "leases", atLeast: 1 }] } }]).then(([{ figures, reason }]) => console.log(reason ?? figures.leases > 0));`,
    );
    const { stdout } = await run(process.execPath, ["chaos.cjs"], { cwd: project });
    expect(stdout).toBe("true\n");
  });

  test("`import` and `require` share one copy of the library, so instanceof works across both", async () => {
    writeFileSync(
      join(project, "both.mjs"),
      `import { createRequire } from "node:module";
      import * as imported from "holdfast";
      const required = createRequire(import.meta.url)("holdfast");
      console.log(imported.createLocker === required.createLocker);
      const [mine, theirs] = [imported, required].map(({ createLocker }) => createLocker({ mode: "memory" }));
      const lease = await mine.acquire("a");
      const error = await theirs.acquire("a", { waitMs: 0 }).catch((error) => error);
      for (const { AcquireTimeoutError, LeaseLostError } of [imported, required])
        console.log(error instanceof AcquireTimeoutError, error instanceof LeaseLostError);
      await lease.release();
      await Promise.all([mine.close(), theirs.close()]);`,
    );
    const { stdout } = await run(process.execPath, ["both.mjs"], { cwd: project });
    expect(stdout).toBe("true\ntrue false\ntrue false\n");
  });

  test("every entry point exports the same objects to `import` and `require`", async () => {
    copyFileSync(join(root, "test/projects/programs/entries.cjs"), join(project, "entries.cjs"));
    await run(process.execPath, ["entries.cjs"], { cwd: project });
  });

  test("stack traces keep the original function names and point at unminified code", async () => {
    const program =
      'try { require("holdfast").createLocker({}); } catch (error) { console.log(error.stack); }';
    const { stdout } = await run(process.execPath, ["-e", program], { cwd: project });
    const [, file = "", line] = /at \S*createLocker \((.*):(\d+):\d+\)/.exec(stdout) ?? [];
    expect(file, stdout).toContain(join("holdfast", "dist"));
    expect(readFileSync(file, "utf8").split("\n")[Number(line) - 1]).toMatch(/^\t/);
  });

  test("without optional peers installed, all entry points that don't need them load and type-check", async () => {
    const bare = mkdtempSync(join(tmpdir(), "holdfast-bare-"));
    writeFileSync(join(bare, "package.json"), JSON.stringify({ type: "module" }));
    const flags = ["--prefer-offline", "--no-audit", "--no-fund", "--ignore-scripts"];
    await run("npm", ["install", ...flags, join(project, packed.filename)], { cwd: bare });
    expect(readdirSync(join(bare, "node_modules"))).toContain("ioredis");
    const entries = ENTRIES.filter((entry) => !NEED_PEERS.includes(entry));
    writeFileSync(
      join(bare, "bare.js"),
      entries.map((entry) => `await import("holdfast${entry}");`).join("\n"),
    );
    await run(process.execPath, ["bare.js"], { cwd: bare });
    copyFileSync(join(bare, "bare.js"), join(bare, "bare.ts"));
    const types = ["--strict", "--noEmit", "--module", "nodenext", "--types", "node"];
    const typeRoots = ["--typeRoots", join(root, "node_modules", "@types")];
    const checked = await run(process.execPath, [TSC, ...types, ...typeRoots, "bare.ts"], {
      cwd: bare,
    }).catch((error: { stdout: string }) => error);
    expect(checked.stdout).toBe("");
    writeFileSync(join(bare, "missing.js"), 'await import("holdfast/prometheus");');
    await expect(run(process.execPath, ["missing.js"], { cwd: bare })).rejects.toThrow(/prom-client/);
    const { stdout } = await run("npx", ["--no-install", "holdfast", "--version"], { cwd: bare });
    expect(stdout).toBe(`${packed.version}\n`);
    rmSync(bare, { recursive: true });
  });

  test("the packaged CLI prints its version and runs a simulation", async () => {
    const manifest = JSON.parse(readFileSync(join(installed, "package.json"), "utf8")) as {
      bin: { holdfast: string };
    };
    const main = join(installed, manifest.bin.holdfast);
    expect(readFileSync(main, "utf8").startsWith("#!/usr/bin/env node\n")).toBe(true);
    const { stdout } = await run(process.execPath, [main, "--version"], { cwd: project });
    expect(stdout).toBe(`${packed.version}\n`);
    const simulated = await run(process.execPath, [main, "sim", "--seeds", "2", "--from", "1"], {
      cwd: project,
    });
    expect(simulated.stdout).toContain("No property was violated.");
  });
});

describe("types", () => {
  const consumer = `
    import { createLocker, type Attempt, type Lease, type Locker, LeaseLostError } from "holdfast";
    import Redlock, { ExecutionError } from "holdfast/redlock";
    import { Simulation } from "holdfast/sim";
    const locker: Locker = createLocker({ mode: "quorum", nodes: ["redis://a", "redis://b", "redis://c"], ttlMs: 5_000 });
    export async function work(): Promise<number> {
      await using lease: Lease = await locker.acquire("a", { waitMs: 10 });
      const attempt: Attempt = await locker.attempt("b");
      if (attempt.outcome === "held") console.log(attempt.owner?.length);
      const total: number = await locker.using(["a", "b"], async ({ fence, signal }) => (signal.aborted ? 0 : fence));
      // @ts-expect-error A mode needs its nodes.
      createLocker({ mode: "quorum" });
      // @ts-expect-error There is no such option.
      await locker.acquire("a", { timeout: 5 });
      return total + lease.fence;
    }
    export const errors: unknown[] = [LeaseLostError, ExecutionError, Redlock, Simulation];
  `;
  /** Errors keep the properties that programs read. */
  const everything = `
    ${ENTRIES.filter((entry) => entry !== "/fastify" && entry !== "/nestjs")
      .map((entry, index) => `export * as e${index} from "holdfast${entry}";`)
      .join("\n")}
    import { QuorumUnreachableError } from "holdfast";
    export const said = (error: QuorumUnreachableError): string => error.errors[0].message + error.nodes.length;
  `;
  /** Whatever compiles as a value must exist at run time. */
  const plugins = `
    export * as fastify from "holdfast/fastify";
    export * as nestjs from "holdfast/nestjs";
    export * as nodeCron from "holdfast/node-cron";
    import { Lease, Locker } from "holdfast";
    import { TestLocker } from "holdfast/testing";
    export const isLocker = (value: unknown): boolean => value instanceof Locker;
    // @ts-expect-error Exported as a type.
    export const isLease = (value: unknown): boolean => value instanceof Lease;
    // @ts-expect-error Exported as a type.
    export const isTestLocker = (value: unknown): boolean => value instanceof TestLocker;
  `;
  const common = { noEmit: true, strict: true, target: "es2022", lib: ["es2022", "esnext.disposable"] };
  const es2020 = { target: "es2020", lib: ["es2020"], module: "nodenext", types: ["node"] };

  const settings: readonly (readonly [name: string, file: string, options: object])[] = [
    ["nodenext, with Node's types", "consumer.mts", { module: "nodenext", types: ["node"] }],
    ["every type, for ES2020", "everything.mts", es2020],
    ["the plugins", "plugins.mts", { module: "nodenext", types: ["node"] }],
    ["node16, required by CommonJS", "consumer.cts", { module: "node16", types: ["node"] }],
    [
      "a bundler, with Node's types",
      "consumer.mts",
      { module: "esnext", moduleResolution: "bundler", types: ["node"] },
    ],
    [
      "nodenext, without Node's types",
      "consumer.mts",
      { module: "nodenext", types: [], lib: [...common.lib, "dom"], skipLibCheck: true },
    ],
  ];
  /** TypeScript 7 has dropped this module resolution. */
  const older = [
    ["node", "consumer.ts", { module: "commonjs", moduleResolution: "node", types: ["node"] }],
  ] as const;

  beforeAll(() => {
    for (const ending of ["mts", "cts", "ts"]) writeFileSync(join(project, `consumer.${ending}`), consumer);
    writeFileSync(join(project, "everything.mts"), everything);
    writeFileSync(join(project, "plugins.mts"), plugins);
  });

  function configOf(name: string, file: string, options: object): string {
    const path = join(project, `tsconfig.${name.replaceAll(/\W+/g, "-")}.json`);
    writeFileSync(path, JSON.stringify({ compilerOptions: { ...common, ...options }, files: [file] }));
    return path;
  }

  test.each(settings)("the published types compile with TypeScript 7 (%s)", async (...setting) => {
    const outcome = await run(process.execPath, [TSC, "-p", configOf(...setting)]).catch(
      (error: { stdout: string }) => error,
    );
    expect(outcome.stdout).toBe("");
  });

  test("the published types compile with TypeScript 5.9 in every configuration, including legacy node resolution", async () => {
    // Checking all declarations takes 10 s, so only two configurations do it. The others check just the programs.
    const configs = [...settings, ...older].map(([name, file, options], index) =>
      configOf(`${name} 5.9`, file, { skipLibCheck: index > 1, ...options }),
    );
    const script = join(root, "test", "harness", "type-errors.mjs");
    const { stdout } = await run(process.execPath, [script, ...configs]);
    expect(JSON.parse(stdout)).toEqual(Object.fromEntries(configs.map((config) => [config, ""])));
  });
});

test("the package's top level contains no build leftovers", () => {
  expect(readdirSync(installed).sort()).toEqual([
    "CHANGELOG.md",
    "LICENSE",
    "README.md",
    "SECURITY.md",
    "benchmarks",
    "dist",
    "docs",
    "package.json",
    "spec",
  ]);
});
