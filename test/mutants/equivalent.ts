const ANYWHERE = "The sign of a seal is far from the start of its text, and the same as a pattern";
const FROM_START = "Lua reads a text from position 0 as from position 1";
const WHOLE_MS = "A span that isn't 0 is at least 1 ms";
const FAR_FROM_ZERO = "A score is a time or minus one, and every time is later than the first second of 1970";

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
  "LeaseState.#checkSignal": [[1, "The function returns undefined anyway"]],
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
  "SlotGuard.#turns": [[2, "Only the order of the turns counts"]],
  "SlotGuard.#judgedTurn": [[1, "The first turn is 1"]],
  "SlotGuard.#covers": [[2, "No instant is before the end of a mandate without a date, which is NaN"]],
  "SlotGuard.#firstHand": [[2, "Without a marker, ADMIT begins a new incarnation anyway"]],
  "NodeGuard.anySlotHead": [[1, "The client's own ttl is longer than 1 ms"]],
  "NodeGuard.admitCall": [[4, "Any constant leaves this field out of the name"]],
  "NodeGuard.mayVote": [
    [2, "The clock gives the same answer, and other statuses have no voting period"],
    [1, "A cache"],
  ],
  "NodeGuard.extendInQuarantine": [[1, "A node's clock is later than the first ms of 1970"]],
  periodOf: [[2, "The extra quarantine is 0, or at least 2,000 ms"]],
  "IncarnationWatch.#turnUs": [
    [2, "It counts only once a marker is accepted, and meeting that marker overwrites it"],
  ],
  "IncarnationWatch.#quarantineMs": [
    [2, "It counts only once a quarantine has ended, and beginning one overwrites it"],
  ],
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
  LEAD_US: [[1, "Without a window, the lead is that of a window of 1,000 ms"]],
  hasHashTag: [[1, "The character at `open` is `{`"]],
  rendezvous: [
    [3, "A shortcut: one shard has the highest score"],
    [3, "Sorting asks only whether a comparison is negative"],
  ],
  isReserved: [[2, "A shortcut: every name below starts with this prefix"]],
  noOpFor: [[2, "A request to leave a queue has no ttl"]],
  "LockerConfiguration.assertVoters": [[3, "A cache: the same checks pass again"]],
  "LockerConfiguration.duringInit": [[1, "The same number is added and subtracted"]],
  "Key.isShared": [[1, "It counts only while the key has a holder, and a grant sets it"]],
  "LockTable.#nowMs": [[2, "Every call sets it first"]],
  "LockTable.#extend": [[2, "Only for the compiler: the holder has every key"]],
  stay: [[1, "Its caller takes undefined for a plain grant"]],

  "acquire.lua:acquire": [[1, "Any negative rank means none"]],
  "admission.lua:is_current_marker": [[1, FROM_START]],
  "seal.lua:lacks_seal": [
    [3, ANYWHERE],
    [2, FAR_FROM_ZERO],
  ],
  "admit.lua": [
    [5, ANYWHERE],
    [1, FROM_START],
    [1, WHOLE_MS],
  ],
  "admit.lua:is_continuing": [[1, FROM_START]],
  "admit.lua:renew_marker": [[1, WHOLE_MS]],
  "forget.lua": [
    [1, "The quotient is rounded down"],
    [1, "A position beyond the locks has no record"],
    [2, "Any number that isn't negative removes the tally"],
  ],
  "forget.lua:floor_for": [[1, "The function returns nil anyway"]],
  "holder.lua:holder_of": [[2, "A shortcut: no record names an absent lock"]],
  "incarnation.lua:has_stayed_primary": [[1, FROM_START]],
  "ledger.lua:score_of": [[2, FAR_FROM_ZERO]],
  "ledger.lua:check": [[4, FAR_FROM_ZERO]],
  "ledger.lua:write_version": [[4, FAR_FROM_ZERO]],
  "ledger.lua:update": [[1, "No mark was read at the positions before the first lock"]],
  "mandate.lua": [[1, WHOLE_MS]],
  "mark.lua:mark_of": [[4, FAR_FROM_ZERO]],
  "marker.lua:is_continuing": [[1, FROM_START]],
  "marker.lua:read_admission": [
    [1, WHOLE_MS],
    [2, "A node's clock is later than the first ms of 1970"],
  ],
  "modules.lua:load_module": [[2, "A cache"]],
  "prolong.lua:prolong": [[1, "Every ttl is at least 1 ms"]],
  "readers.lua:last_end_of": [[1, "Any negative end means no reader"]],
  "readers.lua:is_behind_writer": [
    [2, "A shortcut: without the waiting flag, every queue is empty"],
    [1, "Its callers take nil for false"],
  ],
  "readers.lua:view": [
    [4, FAR_FROM_ZERO],
    [1, "Only a key that the reader has can make it a duplicate"],
  ],
  "readers.lua:open": [[2, FAR_FROM_ZERO]],
  "readers.lua:add_to_all": [[2, FAR_FROM_ZERO]],
  "readers.lua:extend": [[2, FAR_FROM_ZERO]],
  "readers.lua:remove": [[4, FAR_FROM_ZERO]],
  "readers.lua:note_released": [[4, FAR_FROM_ZERO]],
  "record-list.lua:add_to_list": [[1, FROM_START]],
  "requests.lua:run_request": [[1, "Nothing takes the further character"]],
  "tombstone.lua:has_tombstone": [
    [1, FROM_START],
    [1, "A fence that equals the proposal has the same text"],
  ],
  "vote.lua": [
    [1, "It only saves a table: one key can't occur twice"],
    [1, "Nothing takes the further characters"],
    [4, "A shortcut: requests.lua then gives the same vote"],
  ],
};
