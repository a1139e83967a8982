/** `npm run check` finds incomplete docstrings while it generates the API reference. */
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { expect, onTestFinished, test } from "vitest";

const INCOMPLETE = `
interface CommonOptions {
  /** At least 1. */
  readonly inheritedMs?: number;
}
/** Options. */
export interface AcquireOptions extends CommonOptions {
  /** At least 1; default 5. */
  readonly completeMs?: number;
  /** Whether to wait. */
  readonly wait?: boolean;
  /** Default 5. */
  readonly ttlMs?: number | undefined;
  /** Only in another mode. */
  readonly shards?: undefined;
}
/** A lease. */
export declare class Lease {
  get key(): string;
  release(): void;
}
export declare function createLocker(): void;
/** Needs the package @valkey/valkey-glide. */
export declare function fromGlide(): void;
export {};
`;

/** Runs typedoc with the repository's settings on one entry point. */
function check(declarations: string) {
  const folder = mkdtempSync(join(tmpdir(), "holdfast-docstrings-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const entry = join(folder, "index.d.ts");
  const tsconfig = join(folder, "tsconfig.json");
  const config = join(folder, "config.mjs");
  const changes = { entryPoints: [entry], tsconfig, alwaysCreateEntryPointModule: true, emit: "none" };
  writeFileSync(entry, declarations);
  writeFileSync(tsconfig, JSON.stringify({ compilerOptions: { strict: true, types: [], lib: ["es5"] } }));
  writeFileSync(
    config,
    `import config from "${new URL("../../typedoc.config.mjs", import.meta.url).href}";
    export default { ...config, ...${JSON.stringify(changes)} };`,
  );
  const { status, stdout, stderr } = spawnSync(
    process.execPath,
    ["node_modules/.bin/typedoc", "--options", config],
    {
      env: { ...process.env, NO_COLOR: "1", FORCE_COLOR: undefined },
      encoding: "utf8",
    },
  );
  return { hasFailed: status !== 0, output: stdout + stderr };
}

test("reports missing docstrings, and options without a default or range", () => {
  const { hasFailed, output } = check(INCOMPLETE);
  expect(output.match(/(?<=holdfast: ).*/g)?.sort(), output).toEqual([
    "AcquireOptions.inheritedMs does not say its default",
    "AcquireOptions.ttlMs does not say its range",
    "AcquireOptions.wait does not say its default",
    "Lease.key has no docstring",
    "Lease.release has no docstring",
    "createLocker has no docstring",
    "fromGlide has a docstring that ends at an @",
  ]);
  expect(hasFailed).toBe(true);
});
