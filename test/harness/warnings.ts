/** Process warnings. The library gives each only once, so only the first test of a file that causes one sees it. */
import type { CleanUp } from "./clean-up.ts";

export interface Warning {
  readonly code: string;
  readonly message: string;
}

/** The array grows until the end of the test. */
export function collectWarnings(cleanUp: CleanUp): Warning[] {
  const warnings: Warning[] = [];
  const collect = ({ code = "", message }: Error & { code?: string }) =>
    void warnings.push({ code, message });
  process.on("warning", collect);
  cleanUp(() => void process.off("warning", collect));
  return warnings;
}
