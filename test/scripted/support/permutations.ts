/** Every order of these different numbers. */
export function permutationsOf(items: readonly number[]): number[][] {
  if (items.length <= 1) return [[...items]];
  return items.flatMap((item) =>
    permutationsOf(items.filter((each) => each !== item)).map((rest) => [item, ...rest]),
  );
}
