/** A store that refuses fences below the largest one that it has seen (S4). */
export class FencedStore {
  readonly #largest = new Map<string, number>();

  write(key: string, fence: number): boolean {
    if (fence < (this.#largest.get(key) ?? 0)) return false;
    this.#largest.set(key, fence);
    return true;
  }
}
