import { assert } from "../assert.ts";

/** Counts calls that have not ended, for those who wait for their end. */
export class OpenCalls {
  count = 0;
  readonly #waiting: (() => void)[] = [];

  begin(): void {
    this.count++;
  }

  end(): void {
    assert(this.count > 0, "more calls ended than began");
    if (--this.count === 0 && this.#waiting.length > 0) for (const go of this.#waiting.splice(0)) go();
  }

  /** The result of a call that begins now. */
  during<T>(call: Promise<T>): Promise<T> {
    this.begin();
    return this.ended(call);
  }

  /** The result of a call that has begun; the end is counted when the call settles. */
  ended<T>(call: Promise<T>): Promise<T> {
    return call.finally(() => this.end());
  }

  async allEnded(): Promise<void> {
    while (this.count > 0) await new Promise<void>((resolve) => this.#waiting.push(resolve));
  }
}
