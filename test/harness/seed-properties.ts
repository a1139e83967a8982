/** A vitest setup that gives every fast-check property the seed of the run. */
import fc from "fast-check";

import { SEED } from "./seed.ts";

fc.configureGlobal({ seed: SEED });
