/** A vitest setup. Test files share processes, and none may miss a warning because an earlier file has had it. */
import { topicsOf } from "../../../src/support/warn-once.ts";

for (const name of ["ARGUMENT", "OPEN_SUBJECT", "REDLOCK", "UNLOCKED_WORK", "VARIABLE"])
  topicsOf(`HOLDFAST_${name}`).clear();
