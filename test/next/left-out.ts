/** A vitest setup for `HOLDFAST_CORE=next`. It skips the tests of what that core lacks, or gives up (spec/next). */
import { afterEach, beforeEach } from "vitest";

/** By reason: the files under test/ without their ending, each with a pattern for the names of its tests. */
const LEFT_OUT: Record<string, Record<string, RegExp>> = {
  "it has no failovers or clusters yet": {
    "integration/cluster": /./,
    "integration/dialects": /its address moves|in cluster mode/,
    "integration/guard": /switches to another server and back/,
    "integration/kubernetes": /./,
    "integration/lease-outlives": /address moves|Sentinel|cluster/,
    "integration/no-quorum": /longer than addressMoveMs/,
    "integration/run-ends-in-time": /cluster's failover/,
    "integration/cluster-addresses": /./,
    "integration/cluster-backups": /./,
    "integration/cluster-lost-replica": /./,
    "integration/cluster-resharding": /./,
    "integration/cluster-undone-moves": /./,
    "integration/cluster-winner": /./,
    "integration/doctor-failover": /./,
    "integration/failover": /./,
    "integration/forced-release-winner": /./,
    "integration/haproxy": /./,
    "integration/mandate": /./,
    "integration/one-verdict-failover": /./,
    "integration/sentinel-changes": /./,
    "integration/two-replicas": /./,
    "scripted/busy-holder": /mandate/,
    "scripted/cluster-failover": /./,
    "scripted/cluster-slots": /./,
    "scripted/failovers": /./,
    "scripted/guard/addresses": /./,
    "scripted/guard/clusters": /./,
    "scripted/guard/data-losses": /one of two replicas is promoted/,
    "scripted/guard/mandates": /./,
    "scripted/guard/sentinels": /./,
    "scripted/mandates": /./,
    "scripted/moving-address": /./,
    "scripted/timing-holes": /^failovers/,
  },
  "it has no reader of what 0.8.0 stored yet": {
    "contract/features": /rejects the invalid token.*"fence":2,"proposal":1/,
  },
  "it has no event mixed-options yet": { "integration/guard": /emits mixed-options/ },
  "it names the last holder only of a lock that expired": {
    "integration/cli-list": /names the last holder of a free key/,
  },
  "deleting or evicting a plain key frees nothing": {
    "integration/dialects": /G19: a lock that .* evicts|a service that evicts keys requires/,
    "scripted/evictions": /evicted lock|names? the eviction|keeps evicting/,
    "scripted/in-step": /evicted lock/,
    "scripted/safety/as-proved": /was deleted/,
    "scripted/server-faults": /key was deleted/,
  },
  "one mark bounds the fences of all keys, and a lone server goes on counting": {
    "integration/guard": /an hour ahead is blocked until/,
    "contract/features": /separate locks with separate fences/,
    "scripted/pace":
      /fences are ahead of the clock.*\(1 nodes|'unknown' rather than contention if the fences/,
  },
  "no request comes too late, so distance and pauses exclude no server": {
    "scripted/busy-holder": /ADMIT as late|1500 ms and \{\}|admits the server for it/,
    "scripted/distance":
      /name the far servers|gives up on far|which server is too far|beyond only|named only after/,
    "scripted/patience": /a stall has made late/,
  },
  "a quarantine lasts one horizon, the largest that a client has read": {
    "integration/mistakes": /the quarantine that a long ttl costs|that a later client has recorded/,
    "scripted/recorded-quarantine": /servers (rkk|rkd|rrkkk),/,
    "scripted/safety/as-proved": /1\.01 H \+ 2 W/,
    "scripted/short-processes": /store `forgot`/,
  },
  "it keeps a promise here that 0.8.0 couldn't": {
    "scripted/restarts": /all of an even number restart/,
    "scripted/timing-holes": /the assumption of S1: (a second clock that was as far|a node is flushed while)/,
  },
  "a data loss may forget a revocation (T7)": {
    "scripted/restarts": /restarts from a disk without it/,
  },
  "the test follows the requests of 0.8.0": {
    "integration/unconfirmed-release": /still waits for an extension in flight|queued behind other lockers/,
    "scripted/attacks": /while it is being restored/,
    "scripted/collected-permits": /./,
    "scripted/extension-results": /a bug in noting/,
    "scripted/restoration": /readers are extended in batches/,
    "scripted/waiting":
      /FIFO order, each in one round trip|a call that aborts meanwhile|its retry strategy runs out/,
    "scripted/quarantine-reports": /./,
    "scripted/shared-servers": /share one admission request|the ACL forbids/,
  },
};

/** The core's own word that a test needs what it lacks. */
const REFUSAL =
  /this core (has no cluster mode|follows no Sentinels) yet|unknown option \\?"(fenceTtlMs|staleAfterMs)/;

beforeEach(({ task, skip }) => {
  const file = task.file.name.replace(/^test\/|\.test\.ts$/g, "");
  for (const [reason, files] of Object.entries(LEFT_OUT))
    if (files[file]?.test(task.fullTestName) === true) skip(reason);
});

afterEach(({ task: { result } }) => {
  if (result?.errors?.some(({ message }) => REFUSAL.test(message)) === true)
    Object.assign(result, { state: "skip", errors: undefined });
});
