/** Intended differences between a release and today's code. A test checks that CHANGELOG.md has each reason as an upgrade step. */
import { differences, type Reviewed, type Said } from "./program/differences.ts";
import type { Release } from "./released.ts";

export const REVIEWED: Readonly<Record<Release, readonly Reviewed[]>> = {
  "73e5bcb": [
    {
      promise: "holdfast: Locks of a program's own",
      reason:
        "TypeScript programs that implement `Locks` themselves also need `oncePer`, `computeOnce` and `whenFree`.",
    },
    {
      promise: "holdfast: NodeInspection of a program's own",
      reason:
        "TypeScript programs that make a `NodeInspection` themselves, as in tests, also need its `fence`.",
    },
  ],
  af0970db: [],
};

export function unexpected(release: Release, released: Said, today: Said): readonly string[] {
  return notReviewed(release, differences(released, today));
}

export function notReviewed(release: Release, lines: readonly string[]): readonly string[] {
  const isReviewed = (line: string) =>
    REVIEWED[release].some(({ promise }) => [" ", "."].some((end) => line.startsWith(promise + end)));
  return lines.filter((line) => !isReviewed(line));
}
