/** Judges S1 to S3 by what callers asked for and what their leases say. It reads no events, since a mutant can falsify them. */
import type { Lease } from "../../src/index.ts";

export interface Wanted {
  /** Empty for a semaphore, which chooses its slots. */
  readonly keys: readonly string[];
  shared?: readonly string[] | undefined;
  /** The lease that this call adopts or re-enters. */
  readonly continues?: Lease;
}

interface Grant {
  readonly wanted: Wanted;
  readonly lease: Lease;
}

export class Referee {
  violation: string | undefined;
  onGrant: (lease: Lease) => void = () => {};
  readonly #grants: Grant[] = [];

  get hasGrants(): boolean {
    return this.#grants.length > 0;
  }

  /** Call before the acquire, and pass the lease to the returned function. */
  expect(wanted: Wanted): (lease: Lease) => Lease {
    const earlier = this.#grants.length;
    return (lease) => {
      const grant = { wanted: wanted.keys.length > 0 ? wanted : { ...wanted, keys: lease.keys }, lease };
      this.#grants.forEach((other, index) => {
        if (!conflict(grant, other) || wanted.continues !== undefined) return;
        if (lease.fence === other.lease.fence) this.violation ??= "S3: the same fence twice";
        if (index < earlier && !(lease.fence > other.lease.fence)) this.violation ??= "S2: a smaller fence";
      });
      this.#grants.push(grant);
      this.onGrant(lease);
      this.check();
      return lease;
    };
  }

  /** Asks released and lost leases, too: none may come back. */
  check(): void {
    const held = this.#grants.filter(({ lease }) => claimsLock(lease));
    if (held.some((one, index) => held.slice(0, index).some((other) => conflict(one, other))))
      this.violation ??= "S1: two holders";
  }
}

function conflict({ wanted: later, lease }: Grant, { wanted: earlier, lease: earlierLease }: Grant): boolean {
  if (lease === earlierLease && later.continues === lease) return false;
  const isShared = (key: string) =>
    later.shared?.includes(key) === true && earlier.shared?.includes(key) === true;
  return later.keys.some((key) => earlier.keys.includes(key) && !isShared(key));
}

function claimsLock(lease: Lease): boolean {
  return lease.isHeld() || lease.remainingMs() > 0;
}
