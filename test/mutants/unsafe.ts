/**
 * The unsafe kinds of bug, by the function that prevents each. A mutant of that function must make a script end with two holders, a fence
 * that is smaller or repeated, or a lease that goes on after another holder. `script` is a part of its title. The list is model-labelled.
 */
export const UNSAFE: Readonly<Record<string, readonly [bug: string, script: string]>> = {
  // The table
  "1-call.lua": ["a promotion counts as no data loss", "promotion"],
  "2-usual.lua": [
    "a release deletes another holder's lock",
    "an expired lease is released under its successor",
  ],
  "3-fields.lua:raise": ["the mark stays behind", "a reader releases after the clock went back"],
  "4-entries.lua:drop": ["the first reader that leaves frees the key", "readers and writers take turns"],
  "4-entries.lua:remove": [
    "an expired lock leaves its fence out of the mark",
    "an expired lock raises a mark that is ahead",
  ],
  "4-entries.lua:copied_by": ["a restored entry hides a holder", "an entry that is about to end"],
  "6-give.lua:stays": ["a late release frees a hidden holder's key", "whose release arrives late"],
  "6-give.lua": ["a release leaves its fence out of the mark", "a reader releases after the clock went back"],
  "7-take.lua:new_entry": ["a lock ends before its ttl", "readers and writers take turns"],
  "7-take.lua:has_expired": ["a held lock is removed", "readers and writers take turns"],
  "7-take.lua:clear": ["a reader joins a writer", "readers and writers take turns"],
  "7-take.lua:examine": ["a server grants a held lock", "readers and writers take turns"],
  "7-take.lua:grant": ["an extension moves no end", "an extension keeps a rival out"],
  "7-take.lua:is_keeper": ["a token is adopted twice", "two adoptions of one token"],

  // Counting
  fits: ["a clock that is ahead has a vote", "a server whose clock has ended a lock early"],
  mayHaveHadRival: ["a lease goes on after another holder", "a forced release and another holder"],
  quorumOf: ["a minority is a quorum", "an extension reaches one node of three"],
  fenceOf: ["a fence ignores the marks", "a writer releases after the clock went back"],
  count: ["an extension needs no quorum", "on one server, a paused holder returns after a rival"],
  isKnown: ["a lock from an old disk counts", "on one server, a paused holder returns after a rival"],
  outlivesLosses: [
    "a lease in doubt outlives a loss",
    "on one server, a paused holder returns after a rival",
  ],
  "HeldLock.claim": [
    "a lease in doubt passes for valid",
    "on one server, a paused holder returns after a rival",
  ],
  rendezvous: ["clients disagree on the shard of a key", "shards, severalKeys, none"],

  // The quarantine
  dateOf: ["a quarantine begins by a wrong clock", "a node restarts with a clock that is behind"],
  reliedSinceUs: ["a longer horizon is ignored in a quarantine", "in the order: bob sibling"],
  mayMiss: ["rival lists both lock", "lists"],

  // Validity
  lastingMs: ["the validity has no margin", "the holder's clock is slewed"],
  validityMs: ["a validity outlasts the quarantine", "the server is flushed after an extension"],
  "LeaseControl.remainingMs": [
    "a lease outlasts its validity",
    "an expired lease is released under its successor",
  ],
  "RateWatch.#decide": ["a slow clock goes unnoticed", "15 percent slow, in single mode"],
  "ElapsedClock.now": ["the client's clock misses a suspend", "the wall clock hides most of two suspends"],
  "ElapsedClock.#bootJump": ["the wall clock hides a suspend", "the wall clock hides most of two suspends"],

  // Mandates (M1 to M3)
  "Mandate.covers": ["a mandate never ends", "behind Sentinel, a holder with a slow clock"],
  "Mandate.beforeRequest": ["a request needs no mandate", "behind Sentinel, a holder with a slow clock"],
  "Mandate.untilReply": [
    "a new lock counts although its mandate ended before the reply",
    "behind Sentinel, a request reaches the old primary once the lock has expired there",
  ],
  "Mandate.obtain": [
    "a vote counts although its mandate was denied",
    "a process that was idle during the move",
  ],
  "RedisVoter.#tellUnderMandate": [
    "a vote counts without a mandate",
    "behind Sentinel, a process that has long been idle",
  ],
  handOverMs: [
    "a successor's quarantine ignores the old primary's mandate",
    "behind Sentinel, a holder with a slow clock",
  ],
  "TableWatch.#dateIn": [
    "a successor counts from a date by another name",
    "a strict tool uses the promoted replica",
  ],
  isContested: [
    "a lease moves while the old primary may grant its key",
    "behind Sentinel, a short lease moves",
  ],

  // Sentinels (M4)
  "BySentinels.noteReading": [
    "a new primary passes for the old one",
    "behind Sentinel, the new primary restarts",
  ],

  // Addresses (M5, M6)
  briefMandateMs: ["a brief mandate never ends", "a holder extends on the old servers"],
  "ByAddress.lastsMs": ["a name that can move needs no brief mandate", "a holder extends on the old servers"],
  "ByAddress.succession": ["a new primary waits for no address", "a DNS cache leads the holder"],
  "ByAddress.#isSuccessor": ["a hidden promotion passes for a restart", "shows one ID and no promotion"],
  "ByAddress.#leavesSuccessor": [
    "a promoted replica that has restarted passes for the old primary",
    "only a process that saw the old one's replica",
  ],
  "ByAddress.#mayHaveReplicas": [
    "a failed probe confirms a server that has had a replica",
    "a first replica comes, takes over and is forgotten",
  ],
  "ByAddress.#pastAfter": [
    "a freed backlog hides a failover",
    "a first replica comes, takes over and is forgotten",
  ],
  "ByAddress.reachedAt": [
    "an old connection passes for a probe",
    "a strict locker joins its process's old connection",
  ],
  "ByAddress.confirm": [
    "a failed probe confirms a replaced server",
    "a process that was idle during the move",
  ],
  "RefusedProbes.#doubt": [
    "a refused probe counts after a replica was promoted",
    "one of two replicas is promoted behind a partition",
  ],
  "RefusedProbes.#hasAllReplicas": [
    "one replica vouches for another that left",
    "another replica takes the place",
  ],
  "RefusedProbes.confirm": ["another program's failed login passes for a probe", "a monitor's logins fail"],

  // Clusters (M7, M8)
  "SlotTables.#date": [
    "a slot is dated before every primary names its server",
    "hears of an election long before",
  ],
  "SlotMarks.isRolledBack": [
    "an older table of a slot goes unnoticed",
    "an older table returns on a primary",
  ],
  "PrimaryVoter.answersIn": [
    "a slot votes before its quarantine has ended",
    "in a cluster, a holder with a slow clock",
  ],
  "PrimaryVoter.#quarantineOf": [
    "a slot's quarantine ignores the old primary's mandate",
    "in a cluster, a holder with a slow clock",
  ],
  "PrimaryVoter.#ageMsOf": [
    "a jump of the clock ends a slot's quarantine",
    "jumps ahead during the quarantine of a slot",
  ],
};
