/** Intended differences between a release and today's code. A test checks that CHANGELOG.md has each reason as an upgrade step. */
import { differences, type Reviewed, type Said } from "./program/differences.ts";
import type { Release } from "./released.ts";

const TYPES_OF_REDLOCK =
  "TypeScript: `holdfast/redlock` has redlock's types for clients, `scripts`, `Lock` and `ExecutionResult`.";

const AS_IN_REDLOCK: readonly Reviewed[] = [
  {
    promise: "new ExecutionError().ends with its code",
    reason: "`holdfast/redlock` has exactly redlock's messages; the details are in `error.cause`.",
  },
  ...[
    "default is not what it was: Target signature provides too few",
    "ExecutionError is not what it was: Type 'RedlockClient'",
    "default of a program's own is not what it was: Type '\"scripts\"'",
    "default of a program's own is not what it was: Type '\"disposer\"'",
    "ExecutionResult is not what it was: Property 'start'",
  ].map((what) => ({ promise: `holdfast/redlock: ${what}`, reason: TYPES_OF_REDLOCK })),
];

/** A program can still write every scenario that it could. */
const MORE_FAULTS: readonly Reviewed[] = ["Scenario", "OwnScenario"]
  .flatMap((type) => [`${type}.steps`, `${type}.expect`])
  .map((field) => ({
    promise: `holdfast/chaos: ${field} is not what it was:`,
    reason:
      "TypeScript: a scenario's `steps` and `expect` have more variants, which an exhaustive `switch` must handle.",
  }));

const ANY_TTL: readonly Reviewed[] = ["single", "cluster", "memory", "single with Redlock clients"].map(
  (mode) => ({
    promise: `defaults in mode ${mode}.maxTtlMs`,
    reason: "A locker without a restart guard grants any TTL unless you set `maxTtlMs`.",
  }),
);

export const REVIEWED: Readonly<Record<Release, readonly Reviewed[]>> = {
  "0.1.0": [...ANY_TTL, ...AS_IN_REDLOCK, ...MORE_FAULTS],
  "0.2.0": [
    ...ANY_TTL,
    ...AS_IN_REDLOCK,
    ...MORE_FAULTS,
    {
      promise: "holdfast: Locks is not what it was: Property 'oncePer' is optional",
      reason:
        "TypeScript: `oncePer`, `computeOnce` and `whenFree` are optional and untyped in `Locks`; call them through `WorkspaceLocks`.",
    },
    {
      promise: "holdfast: NodeInspection is not what it was: Property 'fence' is optional",
      reason: "TypeScript: `NodeInspection.fence` is optional and untyped; read `largestFence`.",
    },
  ],
  "0.3.0": [...ANY_TTL, ...AS_IN_REDLOCK, ...MORE_FAULTS],
  "0.4.0": [...ANY_TTL],
  "0.5.0": [...ANY_TTL],
  "0.6.0": [...ANY_TTL],
};

export function unexpected(release: Release, released: Said, today: Said): readonly string[] {
  return notReviewed(release, differences(released, today));
}

export function notReviewed(release: Release, lines: readonly string[]): readonly string[] {
  const isReviewed = (line: string) =>
    REVIEWED[release].some(({ promise }) => [" ", "."].some((end) => line.startsWith(promise + end)));
  return lines.filter((line) => !isReviewed(line));
}
