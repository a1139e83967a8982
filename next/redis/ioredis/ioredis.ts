/** The build turns this import into a lazy `require`, so that other clients and memory mode never load ioredis. A mock may lack any name. */
import * as package_ from "ioredis";

export function ioredis(): Partial<typeof package_> {
  return package_;
}
