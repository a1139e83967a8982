/** One result of `doctor`. Every warning and failure carries advice. */
export interface Check {
  readonly check: string;
  readonly verdict: Verdict;
  readonly detail: string;
  readonly advice?: string;
}

export type Verdict = "good" | "warning" | "bad";

export interface Finding extends Check {
  /** The address of the node, `sentinel:NAME` for its Sentinels, or `fleet`. */
  readonly node: string;
}
