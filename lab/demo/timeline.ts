/** The demo's output: a timed line per event and a verdict per claim. */
import { styleText } from "node:util";

export class Timeline {
  readonly #now: () => number;
  readonly #start: number;
  readonly #write: (line: string) => void;
  readonly #isColoured: boolean;
  #failed = 0;
  #claims = 0;

  constructor(
    write: (line: string) => void,
    isColoured: boolean,
    now: () => number = () => performance.now(),
  ) {
    this.#now = now;
    this.#start = now();
    this.#write = write;
    this.#isColoured = isColoured;
  }

  say(who: string, what: string): void {
    const seconds = ((this.#now() - this.#start) / 1_000).toFixed(3);
    this.#write(`${this.#paint("dim", `${seconds.padStart(7)} s`)}  ${who.padEnd(10)} ${what}`);
  }

  detail(text: string): void {
    this.#write(this.#paint("dim", `${" ".repeat(22)}${text}`));
  }

  claim(isTrue: boolean, what: string): void {
    this.#claims++;
    if (!isTrue) this.#failed++;
    this.#write(
      `${" ".repeat(11)}${isTrue ? this.#paint("green", "✓ held  ") : this.#paint("red", "✗ BROKEN")}  ${what}\n`,
    );
  }

  finish(): boolean {
    const verdict = this.#failed === 0 ? "every one held" : `${this.#failed} did not hold`;
    this.#write(`${this.#claims} claims, ${this.#paint(this.#failed === 0 ? "green" : "red", verdict)}.`);
    return this.#failed === 0;
  }

  #paint(colour: "green" | "red" | "dim", text: string): string {
    return this.#isColoured ? styleText(colour, text) : text;
  }
}
