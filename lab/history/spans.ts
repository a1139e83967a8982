/** Arithmetic on intervals of time. */

export interface Span {
  readonly from: number;
  readonly to: number;
}

export function lengthOf(...spans: readonly Span[]): number {
  return spans.reduce((sum, { from, to }) => sum + to - from, 0);
}

export function longestFirst<T extends Span>(spans: readonly T[]): T[] {
  return spans.toSorted((a, b) => lengthOf(b) - lengthOf(a));
}

/** Sorts the spans, and joins those that touch. */
export function joined(spans: readonly Span[]): Span[] {
  const result: { from: number; to: number }[] = [];
  for (const { from, to } of [...spans].sort((a, b) => a.from - b.from)) {
    const last = result.at(-1);
    if (last !== undefined && from <= last.to) last.to = Math.max(last.to, to);
    else result.push({ from, to });
  }
  return result;
}

export function without({ from, to }: Span, taken: readonly Span[]): Span[] {
  const edges = [from, ...taken.flatMap((span) => [span.from, span.to]), to];
  const gaps: Span[] = [];
  for (let index = 0; index + 1 < edges.length; index += 2)
    gaps.push({ from: Math.max(from, edges[index] ?? from), to: Math.min(to, edges[index + 1] ?? to) });
  return gaps.filter((gap) => gap.to > gap.from);
}

/** The intersection of two lists, each sorted and without overlaps. */
export function common(some: readonly Span[], others: readonly Span[]): Span[] {
  return some.flatMap((one) =>
    others
      .map((other) => ({ from: Math.max(one.from, other.from), to: Math.min(one.to, other.to) }))
      .filter(({ from, to }) => to > from),
  );
}
