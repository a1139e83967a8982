/** Mutants of the kernel that no test needs to find, each with its reason. `npm run mutants:kernel` prints a survivor in this form. */
import type { Entry } from "./kernel-sites.ts";

export const NO_DIFFERENCE: Readonly<Record<string, readonly Entry[]>> = {};
