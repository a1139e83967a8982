/**
 * The notation of the timing proofs.
 *
 * All times are in ms. A name that ends in `At` is a moment by the reference time R, one in `Now` is a reading of a server's clock, and one in
 * `Clock` is a reading of a client's. A name that nothing defines is an unknown: a real number, or a Boolean if it begins with `is` or `has`.
 */

/** A claim holds if no values of the unknowns satisfy `given` and violate `proves`. */
export interface Claim {
  /** Begins with the numbers of its rules. */
  readonly title: string;
  /** By description. Without any one of them, the claim must fail. */
  readonly given: Readonly<Record<string, string>>;
  readonly proves: string;
}
