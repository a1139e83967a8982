/** How a run that compares locks shows its answer, in place of the summary of scenarios. */
import type { LockVerdict } from "../compare/comparison.ts";
import type { Criteria } from "../judge/run-verdict.ts";
import type { Content } from "./markup.ts";

export interface Presentation extends Pick<Criteria, "lockOf" | "settings"> {
  /** The report's first line, its first screen, and what comes before the timelines. */
  readonly heading: string;
  readonly opening: Content;
  readonly details: Content;
  /** For the terminal. */
  readonly text: string;
  /** The text is the whole answer, so the run's verdict follows it only if that is a failure. */
  readonly isComplete?: boolean;
  /** They count in the run's verdict. */
  readonly locks?: readonly LockVerdict[];
  /** Of the compared libraries, by name. */
  readonly versions: Readonly<Record<string, string>>;
  /** More files for the run's folder, by name, and more fields for `summary.json`. */
  readonly files?: Readonly<Record<string, string>>;
  readonly summary?: object;
}
