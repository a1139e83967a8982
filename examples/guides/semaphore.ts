/** At most five calls run at a time on all machines, each with an account of its own. */
import { createLocker, loadConfig } from "holdfast";

const locker = createLocker(loadConfig());
const partner = locker.semaphore("partner-api", { permits: 5 });

export function order(article: string): Promise<void> {
  return partner.using({ waitMs: 60_000 }, ({ slot }) => callPartner(`account-${slot}`, article));
}

// From here on: what your application supplies.
declare function callPartner(account: string, article: string): Promise<void>;
