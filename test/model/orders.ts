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

export interface ReaderScenario {
  readonly proposals: readonly number[];
  readonly manners: readonly Manner[];
}

/** Every ordering with every mix of readers and writers that has at least one reader. */
export function readerScenarios(attempts: number): ReaderScenario[] {
  const mixes = mannerCombinations(attempts).filter((manners) =>
    manners.some((manner) => manner !== "writes"),
  );
  return proposalOrders(attempts).flatMap((proposals) =>
    mixes.filter((manners) => isCanonical(proposals, manners)).map((manners) => ({ proposals, manners })),
  );
}

function mannerCombinations(attempts: number): Manner[][] {
  if (attempts === 0) return [[]];
  return mannerCombinations(attempts - 1).flatMap((each) => MANNERS.map((manner) => [...each, manner]));
}

/** Skips permutations among attempts with equal proposals. */
function isCanonical(proposals: readonly number[], manners: readonly Manner[]): boolean {
  return manners.every(
    (manner, index) => proposals[index] !== proposals[index - 1] || manner >= (manners[index - 1] ?? manner),
  );
}
