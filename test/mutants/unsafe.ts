/**
 * The unsafe kinds of bug, each by the function of the kernel that prevents it. For each, a mutant of that function must make a script
 * in test/scripted end with two holders, or with a fence that is smaller or repeated. The list is model-labelled, by reading the rules.
 */
export const UNSAFE: Readonly<Record<string, string>> = {
  // A node's locks
  "NodeState.#acquire": "a node grants a held lock",
  "NodeState.#extend": "a node extends another holder's lock",
  "NodeState.#decide": "a node grants a late request, or a fence too far ahead",
  "NodeState.#viewOf": "a reader joins a writer",
  "StoredKey.belongsTo": "a release deletes another holder's lock",
  "StoredKey.extend": "an extended lock ends too early",
  "StoredKey.extendReader": "a downgraded lock ends too early",
  "StoredKey.#writeReaders": "readers leave the key free",
  "StoredKey.#readersWith": "readers come back behind a writer",
  "StoredKey.release": "the first reader that leaves frees the key",
  "StoredKey.reserve": "a reservation forgets the readers that it replaces",
  safetyValuesOf: "Redis deletes a lock while its clock is ahead",

  // A node's fences
  "StoredKey.grant": "a node keeps no fence",
  "StoredKey.bound": "an expired lock's end doesn't bound the next fence",
  "StoredKey.boundOfReaders": "a reader gets the fence of an earlier writer",
  "StoredKey.addReader": "a writer gets the fence of an earlier reader",
  "StoredKey.forgetSpent": "a record above the floor is dropped",
  "NodeState.forget": "the floor doesn't cover the dropped records",
  newMarker: "the floor doesn't cover the fences that were lost",

  // Noticing a data loss
  "NodeState.#admission": "a node votes in quarantine, or as another incarnation",
  isSameIncarnation: "a promotion counts as no data loss",
  isUnbroken: "an eviction, or a server that stood in, counts as no data loss",
  "NodeGuard.#call": "a client relies on an old reading of the incarnation",
  verdictOn: "a client trusts an incarnation that another server stood in for",
  votesUntil: "an incarnation votes that no client contacted in time",
  "IncarnationWatch.noteReading": "another incarnation passes for the known one",
  "Admission.#acceptWritten": "another incarnation answers a renewal unnoticed",

  // The quarantine
  quarantineMs: "the quarantine is too short",
  quarantineEndUs: "a trusting client ends the quarantine for all",
  quarantineOf: "the quarantine ignores the TTLs of other clients",
  "NodeState.#noteTtl": "a node doesn't record a longer TTL",
  continuedMarker: "a node forgets a long TTL too early",
  outstandingTtlMs: "the TTLs of the earlier generation don't count",
  provisionalQuarantineMs: "a node that wasn't reached counts as having granted nothing",
  "Admission.#hasReadQuorum": "too few markers are read",
  "IncarnationWatch.isSettled": "a marker counts that was read before the data loss",
  "Admission.#notedTtlMs": "a recorded TTL is lost with a node's data or clock",
  "Admission.#accept": "a forgotten TTL isn't recorded for later clients",
  "Admission.#clockAgrees": "a quarantine begins by a wrong clock",
  "Admission.admit": "a marker is renewed by a wrong clock",
  "Admission.considerAll": "a clock that jumps ahead and back ends a quarantine",
  isRecent: "an old reading confirms a wrong clock",
  confirms: "a late reply confirms a wrong clock",

  // Votes
  quorumOf: "a minority is a quorum",
  "Tally.grants": "grants count whatever their clocks and quarantines",
  "Tally.part": "a batch of extensions needs no quorum",
  "Batch.send": "a request gets the vote of another",
  "NodeStandings.noteTopUp": "a top-up counts before its time was checked",
  attempt: "an attempt that didn't win gives a lease",
  adopt: "an adoption counts nodes that had lost the lock",
  rendezvous: "clients disagree on the shard of a key",

  // Validity
  MARGIN_WINDOWS: "the validity has no margin for the nodes' clocks",
  validityMs: "the validity allows for no drift",
  prolong: "an extension gives too long a validity",
  "ElapsedClock.now": "the client's clock misses a suspend, or follows the wall clock",
  "ElapsedClock.#bootJump": "the wall clock hides a suspend",

  // Failovers
  "NodeGuard.#mandateFault": "a vote counts without a mandate",
  "NodeGuard.#noteMarker": "a first replica goes unnoticed",
  "NodeGuard.#outlastsOtherMandates": "an extension counts while the old primary has a mandate",
  "NodeGuard.extendInQuarantine": "a node in quarantine grants a lock that it lacks",
  "Mandate.covers": "a mandate never ends",
  "Mandate.isNeeded": "a replaceable primary needs no mandate",
  "Mandate.#isSuccessor": "a new primary passes for the old one",
  "Mandate.extraQuarantineMs": "a new primary's quarantine begins too early",
  handOverMs: "a new primary's quarantine ignores the old one's mandate",
  recordMandate: "a primary that is named again keeps its record",
  "IncarnationWatch.accept": "a renewed quarantine counts from an old reading",
  uncheckedQuarantineEndUs: "only the client's clock counts a renewed quarantine",
  "ServerHistory.#lineageAfter": "a freed backlog hides a failover",
  tally: "a minority of Sentinels gives a mandate",
  "RefusedProbes.#doubt": "a refused probe counts after a replica was promoted",
  "RefusedProbes.#hasAllReplicas": "one replica vouches for another that left",
  sampleIn: "another program's failed login passes for a probe",
  "ClusterMandate.#primariesKnownTo": "the winner of an election vouches for itself",
};
