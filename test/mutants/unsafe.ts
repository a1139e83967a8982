/**
 * Which seeded bugs of the kernel can, by themselves, give two holders or a smaller or repeated fence. This was decided by reading the
 * code, not by what the runs find. A bug counts as unsafe if it does so in any case that docs/algorithm.md promises to be safe.
 */
import { kernelFiles } from "../../scripts/kernel.mjs";
import { MANDATE_MUTANTS } from "./mandate.ts";
import { type Mutant, MUTANTS } from "./mutants.ts";
import { TOPOLOGY_MUTANTS } from "./topologies.ts";

/** scripts.ts is the generated copy of the kernel's Lua. */
export function kernelBugs(): Mutant[] {
  const files = new Set([...kernelFiles(), "node/scripts.ts"].map((file) => `src/${file}`));
  return MUTANTS.filter(({ file }) => files.has(file));
}

/** The runs must show a violation of S1, S2 or S3 for each. */
export const UNSAFE: readonly string[] = [
  // A node's locks
  "delete without compare",
  "a held lock is granted",
  "an extension gives a lock to any client",
  "an extension that comes late shortens the lock",
  "a lock ends with the ttl of its acquire, however often it was extended",
  "a hand-over takes any holder's lock",
  "the end of a lock that has ended is no fence",
  "Redis ends the locks, as its clock says",
  "no clock window for an acquire",
  "a reader joins a writer",
  "readers leave the lock key free",
  "the first reader that leaves frees the key for writers",
  "a writer that becomes a reader ends earlier",
  // A node's fences
  "no floor",
  "a floor without the lead",
  "no fence is kept",
  "no bound on how far a token may be ahead",
  "a record is forgotten before the floor covers it",
  "a record above the floor is forgotten",
  "a reader may have the fence of a writer before it",
  "a writer may have the fence of a reader before it",
  "readers come back behind a writer",
  "a reader that died long ago takes the fence of the others with it",
  // Noticing a data loss
  "the incarnation of a node is not compared",
  "a promotion is no loss",
  "a promotion whose backlog was freed is no loss",
  "evicted keys are no loss",
  "a guard takes an old proof of the memory",
  "an incarnation that another server stood in for goes on",
  "a memory that another server stood in for is known without a question",
  "an incarnation that no client contacted in time votes",
  "another memory of the same server is taken for the one before",
  "another memory that answers a renewal is taken for the one before",
  // The quarantine
  "no quarantine",
  "half a quarantine",
  "a quarantined node votes",
  "first-use ends the quarantine for all clients",
  "what trusting clients declare ends the quarantine for strict ones",
  "an admission whatever the clocks say",
  "a clock that jumps ahead and back ends a quarantine for good",
  "a node renews its marker by a clock that no quorum confirms",
  "a clock that was wrong some seconds ago speaks for one that is wrong now",
  // The quarantine, when clients differ in their ttls
  "a longer ttl than before is not noted",
  "a long ttl is forgotten while its lock is outstanding",
  "the largest ttl of others is not asked for",
  "the ttls of the generation before are not outstanding",
  "one marker too few is read",
  "nodes that could not be asked have noted nothing",
  "a node that was asked before the memory was met counts as asked",
  "nodes that lost their memories together count as asked about each other",
  "a clock that is ahead ends what its node has noted",
  "what a node noted is forgotten with its memory",
  "what a memory forgot is not noted for those who come later",
  "what an incarnation forgot is noted on the one that took its place",
  // Votes
  "a request is answered with the vote of another one",
  "a retry uses its holder again, and partial votes stay",
  "grants count together whatever the clocks of their nodes say",
  "the extension of many leases needs no quorum",
  "an adopted lock counts nodes on which it is put back",
  "shards in the order in which they were written",
  // Validity
  "validity counts from the replies",
  "an extension counts from its answer",
  "no margin for clocks",
  "no drift",
  "nothing is allowed for a client that is slewed",
  "the wall clock is the clock",
  "jumps of the clocks are not seen",
  "a sleep in the noise of the wall clock drops the boot clock",
];

/** Unsafe but for an assertion of the kernel. The runs must end in that assertion. */
export const ASSERTED: Readonly<Record<string, string>> = {
  "an old token is granted": "a grant would not raise the fence",
  "an equal token is granted": "a grant would not raise the fence",
  "half of the nodes are a quorum": "a quorum is no majority",
};

/** Unsafe, but the simulation cannot show it. By reason: each bug, with the test that finds it. */
export const OUT_OF_REACH: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  "The simulation runs no Lua, and ignores what only the Lua reads": {
    "the call for a lone lock takes any fence": "integration/scripts",
    "the call for a lone lock compares no marker": "integration/scripts",
    "the call for a lone release ends the lock of another holder": "integration/scripts",
    "a key and the same in braces share a fence": "unit/node/key-names",
    "a known marker skips the quarantine": "unit/node/marker-text",
    "a known marker skips noting the ttl": "unit/node/marker-text",
  },
  "The short runs have no cluster": {
    "a client asks a master of a cluster without a mandate": "unit/mandate/cluster",
    "the answers of a minority of the masters are a mandate": "unit/cluster/topology",
    "a cluster's mandate counts from the reading of its maps": "unit/mandate/cluster",
    "the winner of an election vouches for itself": "unit/mandate/cluster",
    "a slot's quarantine begins before all masters name its server": "unit/fleet/admission",
    "the quarantine in a cluster is as short as elsewhere": "unit/mandate/mandate",
  },
  "The short runs have no replica set; the simulated failovers do": Object.fromEntries(
    MANDATE_MUTANTS.map(({ name }) => [name, "unit/lab/sim/failovers"]),
  ),
  "The short runs have no replica set; the random runs on a topology do": Object.fromEntries(
    TOPOLOGY_MUTANTS.map(({ name }) => [name, "unit/lab/sim/topologies"]),
  ),
  "The short runs don't line up the faults that these need": {
    "a renewed quarantine counts from a reading that may be days old": "unit/timing-holes",
    "a node's clock counts the move of an address without drift": "unit/timing-holes",
    "a node records its first mandate with an unchecked clock": "unit/timing-holes",
    "a mandate is recorded with a τ that no quorum has confirmed": "unit/fleet/admission",
    "a vote that waits for its mandate skips a renewed quarantine": "unit/mandate/mandate",
    "only the client's clock counts the renewed quarantine of a declared incarnation": "unit/timing-holes",
    "clocks are compared by the middles of their readings": "unit/timing-holes",
    "a late reply renews an old sample of a wrong clock": "unit/timing-holes",
    "a topped-up node counts before its time has reached the proposal": "unit/timing-holes",
    "a majority with nodes in quarantine extends a lock": "unit/timing-holes",
    "an adoption ignores the top-ups of the token": "unit/timing-holes",
    "a batch of extensions ignores top-ups": "unit/protocol/extend-together",
    "a reservation forgets the end of the readers that it replaces": "unit/timing-holes",
  },
  "The short runs have no Sentinels": {
    "an adoption counts in quarantine": "unit/lab/sim/quarantined-extensions",
    "an extension counts in quarantine by the validity that it asks for":
      "unit/lab/sim/quarantined-extensions",
    "a batch of extensions counts in quarantine by its longest validity": "unit/protocol/extend-together",
    "a late reply counts in quarantine although another primary has had a mandate since the request":
      "unit/fleet/node-guard",
    "a Sentinel that was just reset is a majority by itself": "unit/mandate/sentinel",
    "a new Sentinel's own count makes a majority": "unit/mandate/sentinel",
  },
  "The short runs have no quiet time": {
    "a grant after a quiet time counts whatever the check finds": "unit/fleet/checkups",
  },
  "The simulation drops no reply behind a new session": {
    "what another server said of itself is taken for the present one's": "unit/fleet/redis-node",
  },
  "The simulated WAIT does not depend on what its session wrote": {
    "replicas are asked on a session that wrote nothing": "unit/fleet/redis-node",
  },
  "It takes more than 10,000 keys in memory mode, too many for a short run": {
    "fences that are forgotten leave no floor": "unit/node/memory/node-state",
  },
};

/** They break other rules, but not S1 to S3. By reason. */
export const HARMLESS: Readonly<Record<string, readonly string[]>> = {
  "A node stays without a vote": ["an excluded server is never dialled again"],
  "It only starts a needless quarantine": [
    "a refusal after a quiet time counts as word from the old incarnation",
  ],
  "Redis then refuses every call, whose keys lie in different hash slots": ["a server in cluster mode votes"],
  "Votes do not depend on the queue": [
    "no waiter is notified of a release",
    "a release reserves no key for a distant waiter",
    "a lone release reserves no key",
    "a reader comes between the last one and the writer that was notified",
    "the one who came last is notified first",
    "a waiter that is notified stays queued",
    "a notice that came to nothing is not passed on",
    "a waiter that lost its place in the queue keeps waiting",
    "a waiter joins the queue of a holder that sends no notices",
    "a waiting client that has its lock stays in the queue",
    "the call for a lone release leaves the waiting clients alone",
    "readers come and come while a writer waits",
    "readers behind a writer that gave up wait for their timers",
    "a reader that a node forgot waits behind a writer",
    "many leases that are extended together never hear of waiting clients",
  ],
  "A lock stays on a node after its release (S9), where no lease counts on it": [
    "no tombstone",
    "the call for a lone release leaves no tombstone",
    "a bounded tombstone is taken for a whole one",
    "a tombstone that could not be written is taken for one that was",
    "a released reader comes back",
    "readers that were forgotten come back",
    "readers that left long ago come back",
    "a failed attempt leaves its votes",
    "silent nodes are not notified of a release",
    "an acquire that was not answered did nothing",
    "a node that says a lock has ended is not notified of the release",
    "a lock that moved is not released where it was not seen",
    "the release does not name the largest proposal",
  ],
  "A key stays blocked for longer, a node refuses more, or a lease ends sooner": [
    "a backup is a data loss",
    "the floor rises above the time of the node",
    "a tombstone as far ahead as the client says",
    "a lock that has ended is held for as long as Redis keeps it",
    "an extension lets the record go before the lock",
    "a tombstone lets the record go before the lock",
    "a tombstone takes away the end of another holder's lock",
    "an extension keeps the lock of another library beyond its end",
    "a reader needs a larger fence than all other readers",
    "a node that lost one of many leases is not given it again",
    "nodes that lost one of several keys are not given it again",
    "doubts prove that a lock is gone",
    "with an even number of nodes a tie is not lost",
    "a boot clock that lies is believed",
    "one node's clock decides on the client's rate",
  ],
  "Only a report or a signal is wrong (S6, K2, K8): `isHeld()` is still right": [
    "no validity check",
    "the clock is read only before the replies",
    "a lease is adopted however little validity is left",
    "a release counts whenever it is confirmed",
    "the loss is signalled when it is over",
  ],
  "While a lease is valid no rival has a quorum (S5), so E2 matters only once keys are deleted": [
    "an extension counts nodes on which it put the lock back",
    "that a node was without the lock is forgotten when it has it again",
    "one of many leases whose lock is gone is put back",
    "a late extension counts though a quorum was without the lock meanwhile",
  ],
  "A lock or lease continues after its end, but only where no other holder came between": [
    "an extension brings a lock back that has ended",
    "the fast path of an extension keeps a lock that has ended",
    "a dead reader lives on the extensions of others",
    "the extension of many leases counts when their validity was over",
    "an extension under way brings a lost lease back",
  ],
  "The node still checks the extension (E1) or the fence (N7)": [
    "who holds a lock already is granted it with any token",
    "leases are extended together on nodes that may be without one of them",
    "a node whose memory was lost counts in the next extension",
    "a hand-over keeps the fence",
  ],
  "The lease is lost before its validity moves (K8)": [
    "a renewal counts even when the old validity was over",
    "an extension that a node confirms after the end of the lease counts",
  ],
  "The client still compares the nodes' times (C4), and a fast path needs its ttl noted already (G3)": [
    "the fast path of an extension takes a request that comes too late",
    "the call for a lone lock takes a request that comes too late",
  ],
  "The tally asserts that no node votes twice, and counts each node once anyway": [
    "a node that was left out of a round is counted again whenever all are asked",
  ],
  "It needs a client that is not strict, and the floor still keeps the fences": [
    "a fleet that was new is new for ever",
    "a fleet is new where most of its nodes are",
    "a proof of the memory counts for the next session",
  ],
  "It needs a client clock slower than `driftFactor`, or a jump of most node clocks": [
    "the sleep of a slewed machine is taken as its clocks tell it",
    "a client that is slewed does not follow the nodes' rate",
    "what was lost before a rate was known stays lost",
    "an incarnation is as young as its last admission",
    "a memory is as old as a clock that leapt ahead says",
  ],
  "It needs `waitReplicas` below the number of replicas, where S1 may fail anyway": [
    "an old master goes on with the replicas that are left",
  ],
  "It needs a forged marker or reply, or a client of another library or data version": [
    "a noted ttl that is no number silences for no time",
    "a reply that says too little grants the rest",
    "a record ends the lock of another library",
    "a marker of another version is taken for none",
    "the locks of another version are read as if they were ours",
    "the marker has another version",
  ],
};
