/**
 * By function of the kernel: how many of its mutants make no difference, and why. The list is model-labelled. A run fails if more
 * survive, or if its search finds one of these. Only with `--recount` does it search on once this many are left.
 */
export const EQUIVALENT: Readonly<Record<string, readonly (readonly [count: number, reason: string])[]>> = {
  "Tally.close": [[1, "It only frees memory earlier"]],
  "Tally.#count": [
    [1, "Unreachable: `#ask` asks a node once, and accepts one reply"],
    [3, "It only frees memory earlier"],
  ],
  "VotedLock.#longestTtlMs": [[1, "Every ttl is at least 1 ms"]],
  "LockPresence.noteTopUp": [[1, "Every proposal is at least 1"]],
  "ElapsedClock.#hasWallMovedSinceBoot": [[1, "The first reading of the wall clock sets it"]],
  "ElapsedClock.now": [[1, "A jump is 0, or larger than the noise of 2 ms"]],
  "ElapsedClock.#bootJump": [[1, "A jump of up to 12 ms has returned before"]],
  "ElapsedClock.#readBootOffset": [[1, "The function returns undefined anyway"]],
  "RateWatch.#decide": [
    [2, "Only for the compiler: the line before found this many gains"],
    [1, "`#follow` leaves a pace of 1 as it is"],
    [2, "A pace that falls has lost no time, over any baseline"],
  ],
  "NodeTime.constructor": [[2, "A node that was never heard confirms nothing"]],
  noteCounted: [[1, "Every fence is later than the first ms of 1970"]],
  "LeaseState.#updateSignal": [[2, "`lose` ignores a lease that has ended"]],
  "MachineTime.#buffer": [[1, "A larger buffer reads the same line"]],
  openUptime: [[1, "The function returns undefined anyway"]],
  DAY_MS: [[1, "The timer is cancelled when the work settles"]],
  "NodeGuard.#incarnationCheck": [
    [2, "This proof has expired, in any session"],
    [2, "This proof has expired, so its time is never sent"],
  ],
  "NodeGuard.noteReading": [
    [1, "Departures count only with more replicas than `waitReplicas`, which is at least 1"],
  ],
  "NodeGuard.admitCall": [[4, "Any constant leaves this field out of the name"]],
  "NodeGuard.mayVote": [
    [2, "The clock gives the same answer, and other statuses have no voting period"],
    [1, "A cache"],
  ],
  "NodeGuard.extendInQuarantine": [[1, "A node's clock is later than the first ms of 1970"]],
  "Admission.#accept": [[2, "The extra quarantine is 0, or at least 2,000 ms"]],
  "IncarnationWatch.#turnUs": [
    [2, "It counts only once a marker is accepted, and meeting that marker overwrites it"],
  ],
  "IncarnationWatch.#quarantineMs": [
    [2, "It counts only once a quarantine has ended, and beginning one overwrites it"],
  ],
  readServerInfo: [[1, "The age is 0 or 250 ms"]],
  factsIn: [[2, "Only for the compiler: `parseInfo` always sets this field"]],
  isTooOld: [[1, "A radix of 0 is 10, too"]],
  stateObjection: [[1, "The function returns undefined anyway"]],
  "Mandate.record": [[1, "The function returns undefined anyway"]],
  tally: [[2, "At least one Sentinel is listed"]],
  SAMPLES_MAX: [[2, "It only bounds memory: a later sample proves more than those that it drops"]],
  "RefusedProbes.noteReading": [
    [2, "It only saves memory: a count that is noted twice gives the same limits"],
    [1, "It only frees memory earlier"],
  ],
  "RefusedProbes.#doubt": [[1, "The function returns undefined anyway"]],
  withReply: [[2, "Only narrows the type: the refusal of a node in quarantine always has that reason"]],
  "ServerHistory.reachedUs": [[2, "A node's clock is later than the first ms of 1970"]],
  "ServerHistory.expectConfirmation": [[2, "A node's clock is later than the first ms of 1970"]],
  encodeExtension: [
    [2, "A cache"],
    [2, "A request's τ is not encoded: the call has its own"],
    [2, "A flat copy of the same text"],
  ],
  voteCall: [[3, "A batch of one is then joined, which gives the same bytes"]],
  HEADS: [[2, "The size of a cache"]],
  TIME_PART: [[1, "Splitting a number elsewhere gives the same digits"]],
  TIME_MIN: [[1, "`String` gives the same digits, more slowly"]],
  hasHashTag: [[1, "The character at `open` is `{`"]],
  rendezvous: [
    [3, "A shortcut: one shard has the highest score"],
    [3, "Sorting asks only whether a comparison is negative"],
  ],
  isReserved: [[2, "A shortcut: every name below starts with this prefix"]],
  noOpFor: [[2, "A request to leave a queue has no ttl"]],
  "LockerConfiguration.assertVoters": [[3, "A cache: the same checks pass again"]],
  "LockerConfiguration.duringInit": [[1, "The same number is added and subtracted"]],
};
