/** Counts the bodies that are inside a critical section. */
export class Presence {
  /** The largest number that were inside at once. */
  most = 0;
  visits = 0;
  #inside = 0;

  async during<T>(work: () => Promise<T>): Promise<T> {
    this.visits++;
    this.most = Math.max(this.most, ++this.#inside);
    try {
      return await work();
    } finally {
      this.#inside--;
    }
  }
}
