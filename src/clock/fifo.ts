/** So many empty places stay before the list is made shorter. */
const EMPTY_MIN = 1_024;

/**
 * Callbacks, requests and calls that wait for their turn, by the thousand. A list that kept for a while what was taken from it would keep all those calls alive: the
 * garbage collector then copies each of them, which took a quarter of a busy client's time.
 */
export class Fifo<T extends object> {
  #items: (T | undefined)[] = [];
  #first = 0;

  get size(): number {
    return this.#items.length - this.#first;
  }

  get first(): T | undefined {
    return this.#items[this.#first];
  }

  push(item: T): void {
    this.#items.push(item);
  }

  /** Takes the first one; undefined where there is none. */
  shift(): T | undefined {
    const item = this.#items[this.#first];
    if (item === undefined) return undefined;
    this.#items[this.#first++] = undefined;
    if (this.#first >= EMPTY_MIN && 2 * this.#first >= this.#items.length) {
      this.#items = this.#items.slice(this.#first);
      this.#first = 0;
    }
    return item;
  }
}
