/** A sorted set of Redis: by score, then by name. */
export type Member = readonly [name: string, score: number];

export class SortedSet {
  #scores = new Map<string, number>();
  #members: Member[] = [];

  get members(): readonly Member[] {
    return this.#members;
  }

  copy(): SortedSet {
    const copy = new SortedSet();
    copy.#scores = new Map(this.#scores);
    copy.#members = [...this.#members];
    return copy;
  }

  scoreOf(name: string): number | undefined {
    return this.#scores.get(name);
  }

  rankOf(name: string): number | undefined {
    const score = this.#scores.get(name);
    return score === undefined ? undefined : this.#countBefore(name, score);
  }

  set(name: string, score: number): void {
    this.delete(name);
    this.#scores.set(name, score);
    this.#members.splice(this.#countBefore(name, score), 0, [name, score]);
  }

  delete(name: string): boolean {
    const rank = this.rankOf(name);
    if (rank !== undefined) this.#members.splice(rank, 1);
    return this.#scores.delete(name);
  }

  /** The bounds are as in ZCOUNT. */
  between(least: string, most: string): Member[] {
    const [low, high] = [boundOf(least), boundOf(most)];
    const first = this.#count(([, score]) => (least.startsWith("(") ? score <= low : score < low));
    const end = this.#count(([, score]) => (most.startsWith("(") ? score < high : score <= high));
    return this.#members.slice(first, end);
  }

  #countBefore(name: string, score: number): number {
    return this.#count(([other, its]) => its < score || (its === score && other < name));
  }

  /** `isBefore` must hold for the first members only. */
  #count(isBefore: (member: Member) => boolean): number {
    let [low, high] = [0, this.#members.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      const member = this.#members[middle];
      if (member !== undefined && isBefore(member)) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

function boundOf(text: string): number {
  return Number(text.replace("(", "").replace("inf", "Infinity"));
}
