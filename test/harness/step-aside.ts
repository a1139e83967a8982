/** A vitest setup that lowers the priority of CPU-bound tests, so that they do not delay tests with real servers. */
import { constants, setPriority } from "node:os";

setPriority(constants.priority.PRIORITY_BELOW_NORMAL);
