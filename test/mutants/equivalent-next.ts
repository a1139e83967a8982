import type { EQUIVALENT } from "./equivalent.ts";

/** The same as equivalent.ts, for the core in next/. The list is model-labelled. */
export const EQUIVALENT_NEXT: typeof EQUIVALENT = {};
