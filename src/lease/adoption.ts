/** The rounds of `adopt`, which come before there is a lease (H1). */
import { type Ends, Latch } from "../clock/latch.ts";
import { votersOf } from "../node/fleet.ts";
import { watchRead } from "../node/patience.ts";
import type { Adoption } from "../quorum/contract.ts";
import type { Tally } from "../quorum/tally.ts";
import { prospectOfReading, prospectOfWinning } from "./prospect.ts";
import type { Goal, Prospect } from "./round-step.ts";
import { type Home, Rounds } from "./rounds.ts";

interface Result {
  readonly adoption: Adoption;
  readonly tally: Tally | undefined;
  readonly wasHindered: boolean;
}

export class AdoptionRounds extends Rounds<Result> {
  readonly remainingMs = 0;
  protected readonly home: Home;
  readonly #nodeKeys: readonly string[];
  readonly #adopt: () => Promise<Adoption>;

  constructor(home: Home, nodeKeys: readonly string[], adopt: () => Promise<Adoption>) {
    super();
    this.home = home;
    this.#nodeKeys = nodeKeys;
    this.#adopt = adopt;
  }

  /** Resolves to the outcome of the last round. No round begins once one of `ends` has aborted. */
  async run(ends: Ends): Promise<Adoption | undefined> {
    const end = new Latch(this.home.clock, Infinity, ends);
    void end.settled.then(() => this.end());
    const result = await this.pursue("adopt").finally(() => end.settle());
    return result?.adoption;
  }

  isDecided({ adoption }: Result): boolean {
    return adoption.kind === "granted" || adoption.kind === "lost";
  }

  /** A round reads who has the lock, and then extends it there. Either step may have failed. */
  prospectOf(_: Goal, results: readonly Result[]): Prospect {
    const kind = results.at(-1)?.adoption.kind;
    const { nodes, outlook } = votersOf(this.home.fleet, this.#nodeKeys);
    const reading = prospectOfReading(results, outlook);
    if (reading.kind !== "hopeless" || kind === "slow") return reading;
    return prospectOfWinning({ results, nodes, restores: false });
  }

  protected async send(): Promise<Result> {
    const wasHindered = watchRead(this.home, () => votersOf(this.home.fleet, this.#nodeKeys).outlook);
    const adoption = await this.#adopt();
    return { adoption, tally: adoption.tally, wasHindered: wasHindered() };
  }
}
