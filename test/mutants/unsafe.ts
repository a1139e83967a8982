/**
 * The unsafe kinds of bug, by the function of the kernel that prevents each. A mutant of that function must make a test in test/scripted
 * end with two holders, a fence that is smaller or repeated, or a lease that goes on after another holder.
 * `script` is a part of its title. The list is model-labelled.
 */
export const UNSAFE: Readonly<Record<string, readonly [bug: string, script: string]>> = {
  // A node's locks
  "acquire.lua:examine_keys": ["a node grants a held lock", "clocks are at the limit"],
  "vote.lua": [
    "a node extends another holder's lock",
    "the holder returns to a node on which its lock has expired",
  ],
  "grant.lua:grant": [
    "a node grants a late request, or a fence too far ahead",
    "a vote is long in transit at a restart",
  ],
  "readers.lua:view": ["a reader joins a writer", "readers and writers take turns"],
  "release.lua:release_key": [
    "a release deletes another holder's lock",
    "an expired lease is released under its successor",
  ],
  "prolong.lua:prolong": ["an extended lock ends too early", "a short extension follows a long one"],
  "readers.lua:extend": ["a downgraded lock ends too early", "a downgrade follows a long extension"],
  "readers.lua:write_lock_and_record": ["readers leave the key free", "readers and writers take turns"],
  "readers.lua:open": ["readers come back behind a writer", "a reader's token is adopted after a writer"],
  "readers.lua:remove": ["the first reader that leaves frees the key", "readers and writers take turns"],
  "release.lua:raise_fence": [
    "a reservation forgets the readers that it replaces",
    "it reserves a key for a writer",
  ],
  "extend.lua:extend": ["an extension leaves out a key", "the replies to an extension of two keys"],
  "times.lua:times_for": ["a lock ends before its ttl", "the replies to an acquire take"],
  "readers.lua:last_end_of": [
    "a key is free before its last reader ends",
    "a reader with a short ttl joins a long one",
  ],
  safetyValuesOf: [
    "Redis deletes a lock while its clock is ahead",
    "a third client asks while a clock is ahead",
  ],

  // A node's fences
  "fence.lua:fence_of": ["a node keeps no fence", "a writer releases after the clock went back"],
  "holder.lua:holder_of": [
    "an expired lock's end doesn't bound the next fence",
    "a third client asks while a clock is ahead",
  ],
  "readers.lua:bound_of": [
    "a reader gets the fence of an earlier writer",
    "a writer overtakes the request of a reader",
  ],
  "readers.lua:add_to_all": [
    "a writer gets the fence of an earlier reader",
    "a reader releases after the clock went back",
  ],
  "forget.lua:floor_for": [
    "a record above the floor is dropped",
    "the clock goes back after records were dropped",
  ],
  "forget.lua": [
    "the floor doesn't cover the dropped records",
    "the clock goes back after records were dropped",
  ],
  "admit.lua:new_marker": [
    "the floor doesn't cover the fences that were lost",
    "the clock goes back at a restart",
  ],

  // Noticing a data loss
  "marker.lua:read_admission": [
    "a node votes in quarantine, or as another incarnation",
    "a first-use client declares a restarted node new",
  ],
  "admission.lua:is_current_marker": ["a promotion counts as no data loss", "promotion"],
  "admit.lua:is_continuing": ["an eviction, or a server that stood in, counts as no data loss", "promotion"],
  "NodeGuard.#call": ["a client relies on an old reading of the incarnation", "promotion"],
  verdictOn: ["a client trusts an incarnation that another server stood in for", "databases are swapped"],
  votesUntil: [
    "an incarnation votes that no client contacted in time",
    "a paused client misses that a name led away",
  ],
  "IncarnationWatch.noteReading": ["another incarnation passes for the known one", "databases are swapped"],
  "Admission.#acceptWritten": [
    "another incarnation answers a renewal unnoticed",
    "databases are swapped during a renewal",
  ],

  // The quarantine
  quarantineMs: ["the quarantine is too short", "promotion"],
  quarantineOf: ["the quarantine ignores the TTLs of other clients", "a vote is in transit at a restart"],
  "marker.lua:note_ttl": ["a node doesn't record a longer TTL", "a long lock is known from another node"],
  "admit.lua:age_ttls": ["a node forgets a long TTL too early", "a vote is in transit at a restart"],
  outstandingTtlMs: ["the TTLs of the earlier generation don't count", "a vote is in transit at a restart"],
  provisionalQuarantineMs: [
    "a node that wasn't reached counts as having granted nothing",
    "the node that knows a long lock is out of reach",
  ],
  "Admission.#hasReadQuorum": ["too few markers are read", "the node that knows a long lock is out of reach"],
  "IncarnationWatch.isSettled": [
    "a marker counts that was read before the data loss",
    "a client with old readings admits a flushed node second",
  ],
  "Admission.#notedTtlMs": [
    "a recorded TTL is lost with a node's data or clock",
    "the node that knows a long lock has a clock ahead",
  ],
  "Admission.#accept": [
    "a forgotten TTL isn't recorded for later clients",
    "a long lock is known from the new marker only",
  ],
  "Admission.#clockAgrees": [
    "a quarantine begins by a wrong clock",
    "the node that knows a long lock has a clock ahead",
  ],
  "Admission.admit": [
    "a marker is renewed by a wrong clock",
    "the clock of a quarantined node is behind for a while",
  ],
  "Admission.considerAll": [
    "a clock that jumps ahead and back ends a quarantine",
    "both nodes of a long lock restart, and one is first read with its clock ahead",
  ],
  isRecent: [
    "an old reading confirms a wrong clock",
    "a node restarts with a clock that is behind, as another was before",
  ],
  confirmsTau: ["a late reply confirms a wrong clock", "a paused client has only just taken the reply"],

  // Votes
  quorumOf: ["a minority is a quorum", "only a minority of Sentinels names the primary"],
  "Tally.grants": [
    "a majority with nodes in quarantine extends a lock",
    "it restarts from a disk without a rival's vote",
  ],
  "Tally.part": ["a batch of extensions needs no quorum", "only one node extends a batch of leases"],
  agreeing: ["grants count together whatever their clocks say", "one clock is beyond the limit"],
  "LockPresence.noteTopUp": [
    "a top-up counts before its time was checked",
    "top-up there replaces a rival's vote",
  ],
  adopt: [
    "an adoption counts a top-up whose time no quorum has checked",
    "another process adopts the lock after such a top-up",
  ],
  rendezvous: ["clients disagree on the shard of a key", "shards, severalKeys, none"],

  // A lease that was interrupted
  counts: ["a round in doubt counts like any other", "on one server, a paused holder returns after a rival"],
  vouches: ["a later incarnation vouches for a lock from its disk", "has long been back with the old lock"],
  isVouchedFor: ["no quorum has to vouch", "on one server, a paused holder returns after a rival"],

  // Validity
  renew: ["an extension needs no quorum", "an extension reaches one node of three"],
  reliableMs: ["a validity outlasts the quarantine", "the server is flushed after an extension"],
  "LeaseState.remainingMs": [
    "a lease outlasts its validity",
    "an expired lease is released under its successor",
  ],
  "RateWatch.#decide": ["a slow clock goes unnoticed", "15 percent slow, in single mode"],
  MARGIN_WINDOWS: ["the validity has no margin for the nodes' clocks", "clocks are at the limit"],
  validityMs: ["the validity allows for no drift", "the holder's clock is slewed"],
  prolong: ["an extension gives too long a validity", "a long lock is extended, and its server restarts"],
  "ElapsedClock.now": ["the client's clock misses a suspend", "the wall clock hides most of two suspends"],
  "ElapsedClock.#bootJump": ["the wall clock hides a suspend", "the wall clock hides most of two suspends"],

  // Failovers
  "VoteChecks.#mandateFault": ["a vote counts without a mandate", "a request that left under a mandate"],
  "NodeGuard.#noteMarker": ["a first replica goes unnoticed", "the vote that shows a first replica"],
  "NodeGuard.#outlastsOtherMandates": [
    "an extension counts while the old primary has a mandate",
    "while a rival still has a mandate",
  ],
  "Mandate.covers": ["a mandate never ends", "a holder cut off from news of the failover"],
  "Mandate.isNeeded": [
    "a replaceable primary needs no mandate",
    "a primary that has restarted, and shows no replica",
  ],
  "Mandate.#isSuccessor": ["a new primary passes for the old one", "a restart hides its promotion"],
  "Mandate.extraQuarantineMs": [
    "a new primary's quarantine begins too early",
    "a former primary that Sentinels name again",
  ],
  handOverMs: [
    "a new primary's quarantine ignores the old one's mandate",
    "a holder cut off from news of the failover",
  ],
  "mandate.lua": [
    "a first mandate is recorded by a wrong clock",
    "clock is 5 s behind during its script number",
  ],
  "IncarnationWatch.accept": ["a renewed quarantine counts from an old reading", "50 ppm fast for a day"],
  uncheckedQuarantineEndUs: [
    "only the client's clock counts a renewed quarantine",
    "a server that init had declared",
  ],
  "ServerHistory.#lineageAfter": ["a freed backlog hides a failover", "has freed its backlog"],
  tally: ["a minority of Sentinels gives a mandate", "only a minority of Sentinels names the primary"],
  "RefusedProbes.#doubt": [
    "a refused probe counts after a replica was promoted",
    "a replica that has stopped acknowledging",
  ],
  "RefusedProbes.#hasAllReplicas": [
    "one replica vouches for another that left",
    "a move to the one that left",
  ],
  "RefusedProbes.confirm": ["another program's failed login passes for a probe", "a monitor's failed logins"],
};
