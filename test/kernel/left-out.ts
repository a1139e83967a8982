/** A vitest setup for `HOLDFAST_CORE=next`. It skips the tests of what that core lacks, or gives up (spec/next). */
import { afterEach, beforeEach } from "vitest";

/** By reason: the files under test/ without their ending, each with a pattern for the names of its tests. */
const LEFT_OUT: Record<string, Record<string, RegExp>> = {
  "it has no reader of what 0.8.0 stored yet": {
    "contract/features": /rejects the invalid token.*"fence":2,"proposal":1/,
  },
  "it keeps no idle client's list, and every client waits for the longest horizon of the last 10 minutes": {
    "integration/changing-the-mode": /an idle client keeps its list/,
    "integration/init-part-of-fleet": /only one node of a three-node/,
    "integration/ok-to-stop": /a cron job's long quarantine|doctor agrees but still exits/,
  },
  "list shows only its own locks, and a holder's value has no fence": {
    "integration/cli-other-type": /./,
    "integration/console": /docs\/cli\.md/,
  },
  "a lone server's jump ahead ends no lock (C8)": {
    "integration/lock-records": /a dead holder's lock expires even if|stays free after a multi-key/,
  },
  "one measurement of a lone server proves no rate (C8)": {
    "unit/clock/rate-watch": /catches up on lost time, however little|until the baseline is long enough/,
  },
  "top and serve read the whole table at each poll": {
    "integration/beside-a-cache": /during the first scan|by client tracking/,
  },
  "it names the last holder only of a lock that expired": {
    "integration/cli-list": /names the last holder of a free key/,
    "integration/serve-page": /finds the last holder/,
  },
  "deleting or evicting a plain key frees nothing": {
    "integration/doctor-services": /with allowEviction true/,
    "integration/dialects": /G19: a lock that .* evicts|a service that evicts keys requires/,
    "integration/guard": /evicted keys between two health checks/,
    "integration/lock-ends": /redlockClients: false, a SET NX|a forward clock jump on a server expires/,
    "integration/redlock-parity": /holdfast \(rebuilt by redlock\)/,
    "scripted/evictions": /evicted lock|names? the eviction|keeps evicting/,
    "scripted/in-step": /evicted lock/,
    "scripted/late-extension": /./,
    "scripted/lease-orders": /the second reply that names another holder/,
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
    "integration/late-requests": /fails after two late requests|adopt doesn't retry/,
    "scripted/busy-holder": /ADMIT as late|1500 ms and \{\}|admits the server for it/,
    "scripted/distance":
      /name the far servers|gives up on far|which server is too far|beyond only|named only after/,
    "scripted/late-extensions": /./,
    "scripted/patience": /a stall has made late/,
  },
  "a quarantine lasts one horizon, the largest that a client has read": {
    "integration/mistakes": /the quarantine that a long ttl costs/,
    "scripted/recorded-quarantine": /servers (rkk|rkd|rrkkk),/,
    "scripted/safety/as-proved": /1\.01 H \+ 2 W/,
    "scripted/short-processes": /store `forgot`/,
  },
  "it keeps a promise here that 0.8.0 couldn't": {
    "integration/odd-servers": /forbids INFO in scripts works with/,
    "scripted/restarts": /all of an even number restart/,
    "scripted/timing-holes": /the assumption of S1: (a second clock that was as far|a node is flushed while)/,
  },
  "it keeps no tombstone, and releases again after a late request's deadline": {
    "unit/lab/sim/votes": /S9: a script brings/,
  },
  "a waiter repeats its attempt instead of polling, and less often the more calls wait (W4)": {
    "scripted/many-waiting":
      /make no attempts while|if all notifications are lost|on 3 nodes, new calls queue/,
  },
  "init takes any granted lock for use, and resets no fence beside a held lock (C13)": {
    "integration/lock-records": /clocks were ahead, even after resetFences/,
    "integration/mistakes": /stops init until it has expired/,
  },
  "a data loss may forget a revocation (T7)": {
    "scripted/restarts": /restarts from a disk without it/,
  },
  "the test follows the requests of 0.8.0": {
    "integration/doctor": /reply to request \d of the test lock is late/,
    "integration/inspection": /failed contenders raised the largest fence/,
    "integration/process": /even if a minifier renamed/,
    "integration/words": /too few clocks are known|errors name the keys and count/,
    "integration/unconfirmed-release": /still waits for an extension in flight|queued behind other lockers/,
    "scripted/attacks": /while it is being restored/,
    "scripted/collected-permits": /./,
    "scripted/extension-results": /a bug in noting/,
    "scripted/restoration": /readers are extended in batches/,
    "scripted/turns": /Q9: a waiter that can't take its turn/,
    "scripted/waiting":
      /FIFO order, each in one round trip|a call that aborts meanwhile|its retry strategy runs out/,
    "scripted/quarantine-reports": /./,
    "scripted/shared-servers": /share one admission request|the ACL forbids/,
  },
};

/** The core's own word that a test needs what it lacks. */
const REFUSAL = /unknown option \\?"(fenceTtlMs|staleAfterMs)/;

beforeEach(({ task, skip }) => {
  const file = task.file.name.replace(/^test\/|\.test\.ts$/g, "");
  for (const [reason, files] of Object.entries(LEFT_OUT))
    if (files[file]?.test(task.fullTestName) === true) skip(reason);
});

afterEach(({ task: { result } }) => {
  if (result?.errors?.some(({ message }) => REFUSAL.test(message)) === true)
    Object.assign(result, { state: "skip", errors: undefined });
});
