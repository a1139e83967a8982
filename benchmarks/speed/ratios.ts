/** Compares a figure with the best other library and with the floor. */
import { FLOORS, isFloor, isOurs, type Name } from "./contestants.ts";
import type { Row } from "./suites.ts";

export const isMoreBetter = (figure: string) => ["pairs/s", "turns/s", "slowest process"].includes(figure);

export function bestOf(values: readonly number[], figure: string): number {
  if (values.length === 0) return NaN;
  return isMoreBetter(figure) ? Math.max(...values) : Math.min(...values);
}

/** Every contestant's value of a figure in the same suite, cluster size and setting. */
export function valuesOf(rows: readonly Row[], like: Omit<Row, "name" | "figures">, figure: string) {
  const here = rows.filter(
    (row) => row.suite === like.suite && row.nodes === like.nodes && row.at === like.at,
  );
  return new Map(here.map(({ name, figures }) => [name, figures[figure] ?? NaN]));
}

/** Ratios of throughput or of median latency; undefined if there is nothing to compare with. */
export function rated(rows: readonly Row[]) {
  return rows.map((row) => {
    const figure = ["pairs/s", "turns/s"].find((name) => name in row.figures) ?? "p50 µs";
    const values = valuesOf(rows, row, figure);
    const ratioTo = (names: readonly Name[]): number | undefined => {
      const others = names.flatMap((name) => values.get(name) ?? []);
      const ratio = (row.figures[figure] ?? NaN) / bestOf(others, figure);
      return Number.isFinite(ratio) ? ratio : undefined;
    };
    const toBestPeer = ratioTo([...values.keys()].filter((name) => !isOurs(name) && !isFloor(name)));
    return { row, toBestPeer, toFloor: ratioTo([FLOORS[0]]), toPipelinedFloor: ratioTo([FLOORS[1]]) };
  });
}
