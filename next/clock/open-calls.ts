import { assert } from "../support/assert.ts";

/** Counts calls in progress, so that `close()` can wait for them. */
export class OpenCalls {
  #count = 0;
  readonly #waiting: (() => void)[] = [];

  get count(): number {
    return this.#count;
  }

  begin(): void {
    this.#count++;
  }

  end(): void {
    assert(this.count > 0, "more calls ended than began");
    this.#count--;
    if (this.#count > 0 || this.#waiting.length === 0) return;
    for (const resolve of this.#waiting.splice(0)) resolve();
  }

  during<T>(call: Promise<T>): Promise<T> {
    this.begin();
    return call.finally(() => this.end());
  }

  async allEnded(): Promise<void> {
    while (this.count > 0) await new Promise<void>((resolve) => this.#waiting.push(resolve));
  }
}
