/** A vitest setup that gives every fast-check property the seed of the run. */
import * as fc from "fast-check";

import { SEED } from "./seed.ts";

fc.configureGlobal({ seed: SEED });
