/** Fewer empty slots are not worth copying the array. */
const EMPTY_MIN = 1_024;

/** Clears each slot on `shift`: keeping finished items alive cost a busy client a quarter of its time in garbage collection. */
export class Fifo<T extends object> {
  #items: (T | undefined)[] = [];
  #first = 0;

  get size(): number {
    return this.#items.length - this.#first;
  }

  push(item: T): void {
    this.#items.push(item);
  }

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
