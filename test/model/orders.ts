/** The proposals to check. The rules only compare proposals, so trying every ordering, ties included, covers all clocks. */

/** For three attempts: 1 1 1, 1 1 2, 1 2 2, 1 2 3. */
export function proposalOrders(attempts: number): number[][] {
  let orders = [[1]];
  for (let length = 1; length < attempts; length++) orders = orders.flatMap(continuations);
  return orders;
}

function continuations(order: number[]): number[][] {
  const last = order.at(-1) ?? 0;
  return [
    [...order, last],
    [...order, last + 1],
  ];
}

/** How an attempt uses its lock; `downgrades` writes first and then reads (J6). */
export type Manner = "writes" | "reads" | "downgrades";

const MANNERS: readonly Manner[] = ["downgrades", "reads", "writes"];

export interface Bids {
  readonly proposals: readonly number[];
  readonly manners: readonly Manner[];
}

/** Every ordering with every mix of readers and writers that has at least one reader. */
export function readersBids(attempts: number): Bids[] {
  const mixes = mannersOf(attempts).filter((manners) => manners.some((manner) => manner !== "writes"));
  return proposalOrders(attempts).flatMap((proposals) =>
    mixes
      .filter((manners) => isFirstOfItsKind(proposals, manners))
      .map((manners) => ({ proposals, manners })),
  );
}

function mannersOf(attempts: number): Manner[][] {
  if (attempts === 0) return [[]];
  return mannersOf(attempts - 1).flatMap((each) => MANNERS.map((manner) => [...each, manner]));
}

/** Skips permutations among attempts with equal proposals. */
function isFirstOfItsKind(proposals: readonly number[], manners: readonly Manner[]): boolean {
  return manners.every(
    (manner, index) => proposals[index] !== proposals[index - 1] || manner >= (manners[index - 1] ?? manner),
  );
}
