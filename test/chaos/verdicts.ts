/** A busy machine may leave a run unjudged, which skips its test. This keeps a file from passing on skips alone. */

/** Throws if the run failed. Resolves to why it was not judged, if it was not. */
type Play = () => Promise<string | undefined>;

/** How many further runs a kind gets that has no verdict. A failure is never run again. */
const RUNS_MAX = 3;

export class Verdicts {
  readonly #judged = new Set<string>();
  readonly #open = new Map<string, (readonly [kinds: readonly string[], play: Play])[]>();

  async play(kinds: readonly string[], play: Play): Promise<string | undefined> {
    let reason: string | undefined;
    try {
      return (reason = await play());
    } finally {
      for (const kind of kinds)
        if (reason === undefined) this.#judged.add(kind);
        else this.#open.set(kind, [...(this.#open.get(kind) ?? []), [kinds, play]]);
    }
  }

  /** Runs the kinds without a verdict again, one at a time. Resolves to those that still have none, with the last reason. */
  async missing(): Promise<Record<string, string | undefined>> {
    const reasons = new Map<string, string | undefined>();
    for (const [kind, plays] of Array.from(this.#open))
      for (let run = 0; run < RUNS_MAX && !this.#judged.has(kind); run++)
        reasons.set(kind, await this.play(...plays[run % plays.length]!));
    return Object.fromEntries([...reasons].filter(([kind]) => !this.#judged.has(kind)));
  }
}

/** For the test that calls `missing`. It only catches a hang. */
export const MISSING_MS = 900_000;
