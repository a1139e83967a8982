const UNDEFINED = "The function returns undefined anyway";
const SET_FIRST = "It is set before it is read";
const FROM_START = "Lua reads a text from position 0 as from position 1";
const NO_PATTERN = "No character of the text is special in a pattern";
const LATE_BRACE = "A table's hash tag begins after its tenth character";
const EARLY = "Every time and every fence is later than the first second of 1970";
const NARROWED = "Only for the compiler: the value is always there";
const SPEED = "It only saves time";

/**
 * By function of the kernel: how many of its mutants make no difference, and why. The list is model-labelled. A run fails if more
 * survive, or if its search finds one of these. Only with `--recount` does it search on once this many are left.
 */
export const EQUIVALENT: Readonly<Record<string, readonly (readonly [count: number, reason: string])[]>> = {
  // Clocks
  ROUNDING_MS: [[1, "A timer then rings up to 1 ms later, which test/scripted/safety/ends notices"]],
  "ElapsedClock.#hasWallMovedSinceBoot": [[1, "The first reading of the wall clock sets it"]],
  "ElapsedClock.now": [[1, "A jump is 0, or larger than the noise of 2 ms"]],
  "ElapsedClock.#readTogether": [[1, "It then reads the clocks as often as it may"]],
  "ElapsedClock.#bootJump": [[1, "A jump of up to 12 ms has returned before"]],
  "ElapsedClock.#readBootOffset": [[1, UNDEFINED]],
  "MachineTime.#buffer": [[1, "A larger buffer reads the same line"]],
  openUptime: [[1, UNDEFINED]],
  "RateWatch.#decide": [
    [2, NARROWED],
    [2, "A pace that falls has lost no time, over any baseline"],
  ],
  "Reckoning.#proved": [[2, "Nothing is proved before the first reply, at whatever time"]],
  "Reckoning.forget": [[2, "Nothing is proved before the first reply, at whatever time"]],
  "Reckoning.observe": [
    [1, "It drops a floor that a later one would hide, or keeps one that is reached after its time"],
  ],

  // Rules and rounds
  count: [
    [1, UNDEFINED],
    [1, SPEED],
  ],
  fittingOf: [[2, EARLY]],
  "Round.isMisfit": [[2, EARLY]],
  "Round.constructor": [[1, "A batch for no server is sent to none"]],
  undo: [[1, "A release on no server sends nothing"]],
  "HeldLock.constructor": [[2, "The bits of all servers are still set"]],
  "HeldLock.#extendsMs": [[2, SET_FIRST]],
  "HeldLock.#hasCounted": [[1, SET_FIRST]],
  "HeldLock.isRefused": [[1, "A lease is lost only by a round"]],
  rendezvous: [[3, "Only whether a comparison is negative counts"]],

  // Leases
  "LeaseControl.#checkSignal": [[1, UNDEFINED]],
  "LeaseControl.#watch": [[2, "A renewal that is started again only sets its timer again"]],
  "LeaseControl.#onUnconfirmed": [
    [1, "In the last ms of the validity, the signal comes as it would just after it"],
  ],

  // Voters
  "Admission.constructor": [[2, "A link that is about to connect has the same standing with any history"]],
  "Admission.#noteRefusal": [[1, "Undefined is false too"]],
  "RedisVoter.take": [[1, SPEED]],
  "RedisVoter.slotOf": [[1, UNDEFINED]],
  "RedisVoter.#tellUnderMandate": [[2, "Only speed: `obtain` gives the same verdict a few microtasks later"]],
  "Replicas.#most": [[1, "One replica is no more than any `waitReplicas` above 0"]],
  "Replicas.note": [[1, UNDEFINED]],
  "Replicas.acknowledge": [[2, "Any number of replicas is at least none"]],
  "RedisVoter.onFit": [[1, "They then leave in the next microtask"]],
  "Words.text": [[3, SPEED]],
  HEADERS: [[2, SPEED]],
  "TableWatch.#mark": [[2, SET_FIRST]],
  "TableWatch.#seenAt": [[2, SET_FIRST]],
  "TableWatch.#beganBy": [[2, SET_FIRST]],
  "TableWatch.#servedMs": [[2, SET_FIRST]],
  "TableWatch.#judge": [[2, EARLY]],
  "TableWatch.#hasWaited": [[1, "Every horizon is longer than 10 ms"]],
  objectionToKind: [
    [1, "A radix of 0 means 10"],
    [1, UNDEFINED],
  ],
  lineageOf: [[1, "The whole line changes whenever its count does"]],
  readTable: [[1, "1,000 doesn't say that the script is there either"]],

  // Mandates and clusters
  "ByAddress.#reachedUs": [[2, EARLY]],
  "Mandate.#tookMs": [[1, "1 ms is rounded away"]],
  SAMPLES_MAX: [[2, "Only more samples are kept"]],
  "RefusedProbes.#doubt": [[1, UNDEFINED]],
  "RefusedProbes.noteReading": [
    [3, "Only the memory changes: the next accepted probe finds the same counts"],
  ],
  "ByAddress.#isYoung": [[2, EARLY]],
  "ByAddress.#isExcusing": [[1, SET_FIRST]],
  "ByAddress.#isWatched": [[1, SET_FIRST]],
  "PrimaryVoter.#quarantineOf": [[2, EARLY]],
  "PrimaryVoter.#detour": [[2, NARROWED]],
  "SlotTables.#walk": [[1, "Twice 1 ms is below the least pause too"]],
  "SlotTables.#tend": [[1, UNDEFINED]],

  // Memory
  "Memory.order": [
    [1, "A watcher's name doesn't listen, so it holds up no reader"],
    [2, "Only a return follows"],
  ],
  "Memory.#firstLiving": [[1, UNDEFINED]],
  "Memory.#leave": [[3, "It only frees memory, or says that an empty line has heard"]],
  "Memory.#grant": [[4, "The next lines raise the one time and set the other"]],
  reservationIn: [[2, "Without a reservation, it has no owner either"]],

  // Calls
  hasHashTag: [[1, "The opening brace is no closing one"]],
  CROWD: [[1, "It only bounds memory. A test fills no table with 10,000 fields"]],
  newHead: [[4, "The server sets the time and the first mark"]],
  give: [[1, EARLY]],

  // The script
  "1-call.lua": [
    [5, "Apart from the plain keys, nothing depends on the reply to GET or DEL, or on a TTL of at most 0"],
    [1, FROM_START],
    [1, LATE_BRACE],
    [1, NO_PATTERN],
  ],
  "2-usual.lua": [
    [1, "The loop begins at 2"],
    [4, FROM_START],
    [1, NO_PATTERN],
    [2, "Further words of `unpack` are dropped"],
    [1, "The loop ends at the first request that isn't there"],
    [1, "The same fence gives the same text"],
    [1, "The general path then finds nothing left to release"],
  ],
  "3-fields.lua:in_parts": [
    [1, "Words are then written twice. The simulated Lua has a larger stack than Redis's"],
  ],
  "4-entries.lua:distance_from": [[1, "The time 0 is then stored as a distance"]],
  "4-entries.lua:read_entry": [[1, "Lua converts the text wherever it is used"]],
  "4-entries.lua:copied_by": [
    [1, FROM_START],
    [1, LATE_BRACE],
    [1, NO_PATTERN],
  ],
  "4-entries.lua:remove": [
    [1, "1 µs changes no whole ms"],
    [2, "A key that can't be read isn't deleted, whatever its TTL"],
  ],
  "6-give.lua": [[1, "No plain key has the value true"]],
  "7-take.lua": [
    [2, "`finish` sets both"],
    [1, FROM_START],
    [4, "Without a date, the quarantine doesn't end, and every quarantine is longer than 1 ms"],
    [2, "For a lease, the loop ends at once or removes what `examine` would"],
    [3, "A new lock's birth isn't sent, and every other is at least 1"],
  ],
  "7-take.lua:defer": [[1, "The line is sorted, so no later waiter comes first"]],
  "7-take.lua:new_entry": [[3, EARLY]],
  "7-take.lua:hides_until": [[2, EARLY]],
  "7-take.lua:examine": [
    [2, "It then also removes a vote without a fence from a table that has granted none"],
  ],
  "7-take.lua:grant": [
    [2, SPEED],
    [1, "What is left is at least 0 ms, and is 0 only for a TTL that no client sends"],
    [1, "Neither no reader nor one is more than one"],
  ],
  "7-take.lua:clear": [[2, SPEED]],
  "8-upkeep.lua:note_runs": [[2, "The order of the lengths stays the same"]],
  "8-upkeep.lua": [
    [1, "The next line sets it"],
    [1, "It writes the entry as it is"],
    [1, "The table has no string's value"],
    [4, EARLY],
    [2, "One more field, or 1 µs"],
    [2, FROM_START],
    [1, "A head has one name"],
    [2, "No caller reads the reply of an order"],
  ],
};
