/** Admits a scenario's new servers for clients that cannot be asked to do so, and would otherwise wait for a quarantine. */
import { createLocker } from "../../../src/index.ts";
import type { ClientTerms } from "./terms.ts";

export async function declareNew(options: ClientTerms["locker"]): Promise<void> {
  await using temporary = createLocker(options);
  await temporary.init();
}
