/** Every sequence of this length, with repeats. */
export function* sequencesOf<T>(choices: readonly T[], length: number): Generator<T[]> {
  if (length === 0) return yield [];
  for (const rest of sequencesOf(choices, length - 1)) for (const each of choices) yield [each, ...rest];
}
