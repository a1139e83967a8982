/** Intended differences between a release and today's code. A test checks that CHANGELOG.md has each reason as an upgrade step. */
import { differences, type Reviewed, type Said } from "./program/differences.ts";
import type { Release } from "./released.ts";

export const REVIEWED: Readonly<Record<Release, readonly Reviewed[]>> = {
  "0.1.0": [],
  "0.2.0": [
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
  "0.3.0": [],
};

export function unexpected(release: Release, released: Said, today: Said): readonly string[] {
  return notReviewed(release, differences(released, today));
}

export function notReviewed(release: Release, lines: readonly string[]): readonly string[] {
  const isReviewed = (line: string) =>
    REVIEWED[release].some(({ promise }) => [" ", "."].some((end) => line.startsWith(promise + end)));
  return lines.filter((line) => !isReviewed(line));
}
