/** Judges S1 to S3 and S8 by what callers asked for and what their leases say. It reads no events, since a mutant can falsify them. */
import type { Lease } from "../../../src/index.ts";

export interface Wanted {
  /** Empty for a semaphore, which chooses its slots. */
  readonly keys: readonly string[];
  shared?: readonly string[] | undefined;
  /** The lease that this call adopts or re-enters. */
  readonly continues?: Lease;
  /** The part of the semaphore's permits that the call takes, up to 1. */
  readonly part?: number;
}

interface Grant {
  readonly wanted: Wanted;
  readonly lease: Lease;
  /** A conflicting lease has come after it. */
  isSucceeded?: boolean;
}

export class Referee {
  /** The first violation of S1, S2, S3 or S8. */
  violation: string | undefined;
  /** The first wrong semaphore count (S12) or re-entry. Both rely on files outside the kernel. */
  breach: string | undefined;
  onGrant: (lease: Lease) => void = () => {};
  readonly #grants: Grant[] = [];

  get hasGrants(): boolean {
    return this.#grants.length > 0;
  }

  /** The leases that claim their lock now. */
  get held(): Lease[] {
    return this.#grants.map(({ lease }) => lease).filter(claimsLock);
  }

  /** Call before the acquire, and pass the lease to the returned function. */
  expect(wanted: Wanted): (lease: Lease) => Lease {
    const beforeCall = this.#grants.length;
    return (lease) => {
      const grant = { wanted: wanted.keys.length > 0 ? wanted : { ...wanted, keys: lease.keys }, lease };
      // A lease that has expired on arrival may have been overtaken since the call.
      const earlier = claimsLock(lease) ? this.#grants.length : beforeCall;
      this.#grants.forEach((other, index) => {
        if (!conflict(grant, other) || other.lease === wanted.continues) return;
        if (lease.fence === other.lease.fence) this.violation ??= "S3: the same fence twice";
        if (index < earlier && !(lease.fence > other.lease.fence)) this.violation ??= "S2: a smaller fence";
        if (index < earlier) other.isSucceeded = true;
      });
      this.#grants.push(grant);
      this.onGrant(lease);
      this.check();
      return lease;
    };
  }

  /** Call before a downgrade. */
  share(lease: Lease): void {
    for (const { wanted } of this.#grants.filter((grant) => grant.lease === lease))
      wanted.shared = wanted.keys;
  }

  /** Asks released and lost leases, too: none may come back. */
  check(): void {
    const held = this.#grants.filter(({ lease }) => claimsLock(lease));
    if (held.some((one, index) => held.slice(0, index).some((other) => conflict(one, other))))
      this.violation ??= "S1: two holders";
    if (held.some(({ isSucceeded }) => isSucceeded))
      this.violation ??= "S8: a lease goes on after another holder";
    if (held.reduce((sum, { wanted }) => sum + (wanted.part ?? 0), 0) > 1)
      this.breach ??= "S12: more holders than permits";
  }
}

function conflict({ wanted: later, lease }: Grant, { wanted: earlier, lease: earlierLease }: Grant): boolean {
  if (lease === earlierLease && later.continues === lease) return false;
  const isShared = (key: string) =>
    later.shared?.includes(key) === true && earlier.shared?.includes(key) === true;
  return later.keys.some((key) => earlier.keys.includes(key) && !isShared(key));
}

export function claimsLock(lease: Lease): boolean {
  return lease.isHeld() || lease.remainingMs() > 0;
}
