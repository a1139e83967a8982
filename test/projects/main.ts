#!/usr/bin/env node
/**
 * `npm run projects`: tests the packed package in new projects of popular tools. Each folder next to this file is copied to a
 * temporary folder and installed from npm. It then takes locks in memory, on one server and on three; plain programs also use a
 * cluster. `-- jest next` runs only those projects.
 */
import { spawnSync } from "node:child_process";
import { cpSync, readFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { setImmediate } from "node:timers/promises";
import { fileURLToPath } from "node:url";

import { makeScratch } from "../../lab/chaos/machine/scratch.ts";
import { type Cluster, startCluster } from "../../lab/chaos/servers/cluster.ts";
import { startRedisCluster } from "../../lab/chaos/servers/redis-cluster.ts";
import { createLocker } from "../../src/index.ts";

interface Project {
  /** The folder beside this file; default the project's name. */
  readonly folder?: string;
  /** The tool's own scaffolding command, if it has one. */
  readonly create?: string;
  /** The command that installs packages; default npm. */
  readonly add?: string;
  /** Installed before holdfast. */
  readonly packages: readonly string[];
  readonly run: readonly string[];
}

const nest = (version: number): Project => ({
  folder: "nest",
  create: `npx --yes @nestjs/cli@${version} new . --skip-git --skip-install --package-manager npm`,
  packages: [],
  run: ["npm run build", "npm test"],
});

const PNPM =
  "npx --yes pnpm@12 add --ignore-scripts --store-dir .store --config.hoist=false --strict-peer-dependencies";
/** Versions that holdfast's adapters and plugins don't serve. They must not keep an application from using the rest. */
const OLD_PEERS = [
  "ioredis@4",
  "redis@4",
  "fastify@4",
  "prom-client@14",
  "@opentelemetry/api@1.4",
  "@nestjs/common@9",
  "@nestjs/core@9",
  "reflect-metadata@0.1",
  "rxjs@7",
];
const PEERS = [
  "fastify",
  "prom-client",
  "@opentelemetry/api",
  "@nestjs/common",
  "@nestjs/core",
  "reflect-metadata",
  "rxjs",
];
const PROGRAMS = ["node main.mjs", "node main.cjs"];

const PROJECTS: Readonly<Record<string, Project>> = {
  "old-peers": { folder: "programs", packages: OLD_PEERS, run: PROGRAMS },
  "pnpm-old-peers": { folder: "programs", add: PNPM, packages: OLD_PEERS, run: PROGRAMS },
  pnpm: { folder: "programs", add: PNPM, packages: PEERS, run: [...PROGRAMS, "node entries.cjs"] },
  jest: { packages: ["jest"], run: ["npx jest"] },
  esbuild: {
    folder: "programs",
    packages: ["esbuild"],
    run: [
      "npx esbuild main.cjs --bundle --platform=node --outfile=out/main.cjs",
      "node out/main.cjs",
      // ioredis calls `require` for Node's modules, which an ESM bundle does not provide.
      // The brackets keep scripts/bundle.mjs from replacing the URL with that of this file.
      `npx esbuild main.mjs --bundle --platform=node --format=esm --outfile=out/main.mjs --banner:js='import { createRequire } from "node:module"; const require = createRequire(import.meta["url"]);'`,
      "node out/main.mjs",
    ],
  },
  webpack: {
    folder: "programs",
    packages: ["webpack", "webpack-cli"],
    run: ["mjs", "cjs"].flatMap((kind) => [
      `npx webpack --mode production --target node --entry ./main.${kind} --output-path out/${kind}`,
      `node out/${kind}/main.js`,
    ]),
  },
  vite: {
    folder: "programs",
    packages: ["vite"],
    run: [
      "npx vite build --ssr main.mjs --outDir out",
      "node out/main.mjs",
      "npx vite build --ssr main.mjs --outDir all --config vite.all.mjs",
      "node all/main.mjs",
    ],
  },
  bun: { folder: "programs", packages: ["bun"], run: ["npx bun main.mjs", "npx bun main.cjs"] },
  deno: {
    folder: "programs",
    packages: ["deno"],
    run: ["npx deno run --allow-all main.mjs", "npx deno run --allow-all main.cjs"],
  },
  workers: {
    packages: ["wrangler", "workerd", "ioredis"],
    run: ["npx wrangler deploy --dry-run --outdir out", "node check.mjs"],
  },
  next: { packages: ["next", "react", "react-dom"], run: ["npx next build", "node check.mjs"] },
  nest: nest(12),
  "nest-11": nest(11),
};

const root = fileURLToPath(new URL("../../..", import.meta.url));
const FOLDERS = join(root, "test", "projects");
const NPM = "npm install --no-audit --no-fund --prefer-offline --loglevel=error";

await main(process.argv.slice(2));

async function main(asked: readonly string[]): Promise<void> {
  const unknown = asked.find((name) => !Object.hasOwn(PROJECTS, name));
  if (unknown !== undefined)
    throw new RangeError(`there is no project ${unknown}, only ${Object.keys(PROJECTS).join(", ")}`);
  const packed = makeScratch("packed");
  await using cluster = await startCluster(3);
  // On a node of the quorum, single mode would be refused as a rival list (C10).
  await using single = await startCluster(1);
  await using redisCluster = await startRedisCluster({ replicas: 0 });
  await Promise.all([init("quorum", cluster), init("single", single), init("cluster", redisCluster)]);
  shell("npm run --silent build", root);
  const file = shell(`npm pack --silent --ignore-scripts --pack-destination "${packed.folder}"`, root).trim();
  const env = {
    REDIS_URLS: cluster.urls.join(","),
    SINGLE_URL: single.urls[0] ?? "",
    CLUSTER_URL: redisCluster.urls[0] ?? "",
    CI: "1",
    NEXT_TELEMETRY_DISABLED: "1",
    WRANGLER_SEND_METRICS: "false",
    WRANGLER_HIDE_BANNER: "true", // The banner looks for updates.
  };
  for (const [name, project] of Object.entries(PROJECTS)) {
    if (asked.length === 0 || asked.includes(name)) report(name, project, join(packed.folder, file), env);
    // The commands block the event loop, and Ctrl-C takes effect only after a whole turn of it.
    await setImmediate().then(() => setImmediate());
  }
  packed.remove();
}

async function init(mode: "single" | "quorum" | "cluster", { urls }: Pick<Cluster, "urls">): Promise<void> {
  const locker = createLocker({ mode, nodes: urls });
  await locker.init();
  await locker.close();
}

function report(
  name: string,
  project: Project,
  tarball: string,
  env: Readonly<Record<string, string>>,
): void {
  const scratch = makeScratch("project");
  // Jest keeps a cache in the system's temporary folder.
  const temporary = makeScratch("project-tools");
  try {
    const settings = { ...env, TMPDIR: temporary.folder };
    const versions = runProject({ folder: name, ...project }, tarball, scratch.folder, settings);
    console.log(`${name.padEnd(14)} passed  ${versions}`);
  } catch (error) {
    process.exitCode = 1;
    console.log(`${name.padEnd(14)} FAILED  ${String(error)}`);
  } finally {
    scratch.remove();
    temporary.remove();
  }
}

/** Resolves to the versions of the tools. */
function runProject(
  { folder, create, add = NPM, packages, run }: Project & { readonly folder: string },
  tarball: string,
  place: string,
  env: Readonly<Record<string, string>>,
): string {
  if (create !== undefined) shell(create, place, env);
  cpSync(join(FOLDERS, folder), place, { recursive: true });
  if (packages.length > 0) shell(`${add} ${packages.join(" ")}`, place, env);
  shell(`${add} "${tarball}"`, place, env);
  for (const command of run) shell(command, place, env);
  return toolsIn(place, packages).join(", ");
}

/** A scaffolded project is represented by its first package. */
function toolsIn(place: string, packages: readonly string[]): readonly string[] {
  const tools =
    packages.length > 0
      ? packages.map((each) => each.replace(/(?<=.)@.*/, ""))
      : ["@nestjs/core", "typescript", "jest", "vitest"];
  return tools.flatMap((tool) => {
    try {
      const manifest = readFileSync(join(place, "node_modules", tool, "package.json"), "utf8");
      return [`${tool} ${(JSON.parse(manifest) as { version: string }).version}`];
    } catch {
      return [];
    }
  });
}

/** Returns the output, or throws with its last lines. */
function shell(command: string, cwd: string, env: Readonly<Record<string, string>> = {}): string {
  const { status, signal, error, stdout, stderr } = spawnSync("sh", ["-c", command], {
    cwd,
    env: { ...process.env, ...env },
    encoding: "utf8",
    stdio: ["ignore", "pipe", "pipe"],
    timeout: 600_000,
    maxBuffer: 1 << 26,
  });
  if (status === 0) return stdout;
  const said = `${stdout}\n${stderr}`.trimEnd().split("\n").slice(-30).join("\n");
  throw new Error(`${command} ended with ${status ?? error?.message ?? signal}:\n${said}`);
}
