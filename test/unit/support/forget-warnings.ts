/** A vitest setup. Test files share processes, and none may miss a warning because an earlier file has had it. */
import { warned } from "../../../src/support/warn-once.ts";

warned.clear();
