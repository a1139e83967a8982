/** Pins the package's entry points and their run-time exports. */
import { readFileSync } from "node:fs";

import { expect, test } from "vitest";

import { ENTRIES } from "../../scripts/entries.mjs";

const SURFACE: Readonly<Record<string, { readonly file: string; readonly names: readonly string[] }>> = {
  ".": {
    file: "index",
    names: [
      "AcquireTimeoutError",
      "CHANNEL_NAME",
      "ConfigError",
      "DeadlockError",
      "HoldfastError",
      "LeaseLostError",
      "Locker",
      "LockerClosedError",
      "OptionRangeError",
      "QueueFullError",
      "QuorumUnreachableError",
      "UpgradeError",
      "closeOnSignals",
      "createLocker",
      "exponentialRetry",
      "fixedRetry",
      "isHoldfastError",
      "loadConfig",
      "logObserver",
    ],
  },
  "./chaos": {
    file: "chaos/index",
    names: ["renderTable", "runScenarios", "startNodes"],
  },
  "./fastify": { file: "fastify/index", names: ["holdfast"] },
  "./iovalkey": { file: "iovalkey/index", names: ["iovalkey"] },
  "./nestjs": {
    file: "nestjs/index",
    names: ["HoldfastModule", "Locked", "Locker", "OncePer", "currentLease"],
  },
  "./node-cron": { file: "node-cron/index", names: ["runCoordinator"] },
  "./node-redis": { file: "node-redis/index", names: ["nodeRedis", "nodeRedisCluster", "nodeRedisSentinel"] },
  "./opentelemetry": { file: "observe/opentelemetry", names: ["openTelemetryObserver"] },
  "./prometheus": { file: "observe/prometheus", names: ["prometheusObserver"] },
  "./redlock": {
    file: "redlock/index",
    names: ["ExecutionError", "Lock", "LockError", "Redlock", "ResourceLockedError", "default"],
  },
  "./sim": { file: "sim/index", names: ["Simulation"] },
  "./testing": { file: "testing/index", names: ["createTestLocker"] },
  "./valkey-glide": { file: "valkey-glide/index", names: ["valkeyGlide"] },
};

test.each(Object.entries(SURFACE))(
  "the entry point %s exports exactly the expected names",
  async (_, { file, names }) => {
    const source = ENTRIES[file as keyof typeof ENTRIES];
    const entry = (await import(
      /* @vite-ignore */ new URL(`../../src/${source}.ts`, import.meta.url).href
    )) as object;
    expect(Object.keys(entry).sort()).toEqual(names);
  },
);

test("package.json lists exactly these entry points, with files and types for `import`, `require` and older resolvers", () => {
  const { exports, typesVersions, main, types } = JSON.parse(
    readFileSync(new URL("../../package.json", import.meta.url), "utf8"),
  ) as Manifest;
  const { "./package.json": own, ...entries } = exports;
  expect(own).toBe("./package.json");
  expect(entries).toEqual(
    Object.fromEntries(
      Object.entries(SURFACE).map(([name, { file }]) => [
        name,
        { import: targets(`./dist/${file}`), require: targets(`./dist/commonjs/${file}`) },
      ]),
    ),
  );
  expect({ default: main, types }).toEqual(targets("./dist/commonjs/index"));
  const { ".": _, ...below } = SURFACE;
  expect(typesVersions["*"]).toEqual(
    Object.fromEntries(
      Object.entries(below).map(([name, { file }]) => [
        name.slice(2),
        [targets(`./dist/commonjs/${file}`).types],
      ]),
    ),
  );
});

interface Manifest {
  readonly main: string;
  readonly types: string;
  readonly exports: Readonly<Record<string, unknown>>;
  readonly typesVersions: Readonly<Record<"*", unknown>>;
}

function targets(path: string): { readonly types: string; readonly default: string } {
  return { types: `${path}.d.ts`, default: `${path}.js` };
}
