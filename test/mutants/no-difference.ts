/** Mutants of the kernel that no test needs to find, each with its reason. `npm run mutants:kernel -- --listed` tries them anyway. */
import type { Entry } from "./kernel-sites.ts";

const EXTRA = "The extra quarantine is 0, or at least 2,000 ms";
const SIGN = "Sorting asks only whether a comparison is negative";
const LAST = "The function returns undefined anyway";
const MEMORY = "It only frees memory earlier";
const CHECKED = "A cache: the same checks pass again";
const ONE_INCARNATION = "It matters only for a second admission, and memory has one";
const SHORTCUT = "A shortcut: every name below starts with this prefix";
const JOINED = "A batch of one is then joined, which gives the same bytes";
const EARLY = "A node's clock is later than the first ms of 1970";
const ONE_LISTED = "At least one Sentinel is listed";

export const NO_DIFFERENCE: Readonly<Record<string, readonly Entry[]>> = {
  "src/mandate/address.ts": [
    [
      "SAMPLES_MAX = «32»",
      "changed",
      "It only bounds memory: a later sample proves more than those that it drops",
    ],
    [
      "#counts.at(-«1»)",
      "changed",
      "It only saves memory: a count that is noted twice gives the same limits",
    ],
    ["«this.#forgetCountsBefore(this.#clock.now()", "removed", MEMORY],
    ["} «return undefined;»", "removed", LAST],
    ["Number(count), «0»)", "changed", "Only the difference of two sums counts"],
  ],
  "src/clock/elapsed-clock.ts": [
    ["SinceBoot = «true»", "negated", "The first reading of the wall clock sets it"],
    ["(jump > «0») this.#onJump", "to 1", "A jump is 0, or larger than the noise of 2 ms"],
    ["return jump > «0» ?", "to 1", "A jump of up to 12 ms has returned before"],
    ["} «return undefined;»", "removed", LAST],
  ],
  "src/clock/machine-time.ts": [
    ["Buffer.alloc(«64»)", "to 640", "A larger buffer reads the same line"],
    ["catch { «return undefined;»", "removed", LAST],
  ],
  "src/clock/rate-watch.ts": [
    ["?.high ?? «0»", "changed", "Only for the compiler: the line before found this many gains"],
    ["pace > «1» &&", "to 0", "`#follow` leaves a pace of 1 as it is"],
    ["#follow(gain, «0»)", "changed", "A pace that falls has lost no time, over any baseline"],
  ],
  "src/fleet/guard/admission.ts": [
    ["declared = extraMs > «0»", "changed", EXTRA],
    ["terms, extraMs > «0»", "changed", EXTRA],
  ],
  "src/mandate/mandate.ts": [["= reply; «return undefined;»", "removed", LAST]],
  "src/mandate/history.ts": [
    ["reachedUs = «0»", "changed", EARLY],
    ["nodeUs ?? «0»", "changed", EARLY],
  ],
  "src/mandate/sentinel.ts": [
    ["/ 2)] ?? «0»", "to 1", ONE_LISTED],
    ["largest : «0»", "to 1", ONE_LISTED],
  ],
  "src/clock/node-time.ts": [
    ["undefined, nodeUs: «0»", "changed", "A node that was never heard confirms nothing"],
  ],
  "src/protocol/node-standings.ts": [
    ["Math.max(this.#topUps[index] ?? «0»", "to 1", "Every proposal is at least 1"],
  ],
  "src/fleet/guard/node-guard.ts": [
    ["(marker, 0), «0», counts", "to 1", EARLY],
    ["...request, tauUs: «0»", "changed", "Any constant leaves this field out of the name"],
    ["notBeforeUs: «0» }]", "changed", "Any constant leaves this field out of the name"],
    ["{ session: -«1»", "changed", "This proof has expired, in any session"],
    ["-Infinity, untilUs: «0»", "changed", "This proof has expired, so its time is never sent"],
    [
      "server.replicas ?? «0»",
      "to 1",
      "Departures count only with more replicas than `waitReplicas`, which is at least 1",
    ],
    [
      "«if (this.#votesForGood ||",
      "removed",
      "The clock gives the same answer, and other statuses have no voting period",
    ],
    [
      "«return this.#votesForGood;»",
      "removed",
      "The clock gives the same answer, and other statuses have no voting period",
    ],
    ["«this.#votesForGood = now", "removed", "A cache"],
  ],
  "src/fleet/guard/incarnation-watch.ts": [
    [
      "#turnUs = «0»",
      "changed",
      "It counts only once a marker is accepted, and meeting that marker overwrites it",
    ],
    [
      "#quarantineMs = «0»",
      "changed",
      "It counts only once a quarantine has ended, and beginning one overwrites it",
    ],
  ],
  "src/locker/rendezvous.ts": [
    ["«if (shards.length === 1)", "removed", "A shortcut: one shard has the highest score"],
    ["«return () => shards[0];»", "removed", "A shortcut: one shard has the highest score"],
    ["shards.length === «1»", "to 0", "A shortcut: one shard has the highest score"],
    ["? -«1» : 1", "to 10", SIGN],
    ["? -1 : «1»", "changed", SIGN],
  ],
  "src/node/holder.ts": [
    ["TIME_PART = «1e8»", "to 1000000000", "Splitting a number elsewhere gives the same digits"],
    ["TIME_MIN = «1e15»", "to 10000000000000000", "`String` gives the same digits, more slowly"],
  ],
  "src/node/key-names.ts": [['indexOf("}", open + «1»)', "to 0", "The character at `open` is `{`"]],
  "src/node/memory/node-state.ts": [
    ["«assert(this.#marker !== undefined", "removed", "Unreachable: N1 has refused a node without a marker"],
    ["«assert(marker !== undefined", "removed", "Unreachable: N1 has refused a node without a marker"],
    ["«assert(proposal > fence", "removed", "Unreachable: N7 has refused such a proposal"],
    ["provenUntilUs = «0»", "changed", EARLY],
    ["} «return undefined;»", "removed", LAST],
  ],
  "src/node/memory/readers.ts": [
    ["? -«1» : 1", "to 10", SIGN],
    ["? -1 : «1»", "changed", SIGN],
  ],
  "src/node/wire/script-codec.ts": [
    ["«if (lock.wire !== undefined)", "removed", "A cache"],
    ["«return lock.wire;»", "removed", "A cache"],
    ["tauUs: «0», ttlMs", "changed", "A request's τ is not encoded: the call has its own"],
    ["«for (const part of", "removed", "A flat copy of the same text"],
    ["«wire[part] = Buffer", "removed", "A flat copy of the same text"],
    ["requests.length === «1»", "to 0", JOINED],
    ["&& requests[«0»]", "changed", JOINED],
  ],
  "src/node/memory/stored-keys.ts": [
    ["(this.#lock?.expiresMs ?? «0»)", "changed", "Without a lock, the remaining time is not read"],
    ["untilMs ?? «0») * 1_000", "changed", "Only for the compiler: a lock ends only by its record"],
    ["#nowMs, lock?.untilMs ?? «0»", "changed", "A node's clock is later than the first second of 1970"],
    ["expiresMs) ?? «0»", "changed", "A node's clock is later than the first second of 1970"],
    ["«assert(untilMs !== undefined", "removed", "Unreachable: each caller has just added or found a reader"],
  ],
  "src/node/memory/wait-queue.ts": [
    ["[id, place]) < «0»", "to 1", "`order` gives whole numbers, and never 0"],
    ["(each, first) < «0»", "to 1", "`order` gives whole numbers, and never 0"],
    ["? -1 : «1»", "changed", SIGN],
    ["? -«1» : 1", "to 10", SIGN],
  ],
  "src/node/wire/wire.ts": [["length: «256»", "changed", "The size of a cache"]],
  "src/protocol/held-lock.ts": [["#longestTtlMs = «0»", "to 1", "Every ttl is at least 1 ms"]],
  "src/clock/unref.ts": [
    ["DAY_MS = «86_400_000»", "to 864000000", "The timer is cancelled when the work settles"],
  ],
  "src/fleet/guard/server-info.ts": [
    ["if (maxAgeMs > «0»", "to 1", "The age is 0 or 250 ms"],
    ["get(REPLICAS) ?? «0»", "changed", "Only for the compiler: `parseInfo` always sets this field"],
    ["parseInt(version, «10»)", "to 0", "A radix of 0 is 10, too"],
    ["allowEviction)`; «return undefined;»", "removed", LAST],
  ],
  "src/locker/configuration.ts": [
    ["«if (this.#checked.has(voters", "removed", CHECKED],
    ["has(voters)) «return;»", "removed", CHECKED],
    ["«this.#checked.add(voters", "removed", CHECKED],
    ["resetsFences ? «1»", "to 10", "The same number is added and subtracted"],
  ],
  "src/node/memory/memory-node.ts": [
    ["wasReplica: «false»", "negated", ONE_INCARNATION],
    ["evictedKeys: «0»", "changed", ONE_INCARNATION],
    ["allowEviction: «true»", "negated", ONE_INCARNATION],
    ["leadMs: leadMs(«0»)", "to 1000", "Without a window, the lead is 1,000 ms"],
  ],
  "src/node/reserved-names.ts": [
    ['«if (!nodeKey.startsWith("holdfast:"))', "removed", SHORTCUT],
    ['"holdfast:")) «return false;»', "removed", SHORTCUT],
  ],
  "src/node/wire/upkeep-codec.ts": [['"probe" }, «0»', "changed", "A request to leave a queue has no ttl"]],
  "src/protocol/tally.ts": [
    ["«this.#requests = undefined;»", "removed", MEMORY],
    [
      "«assert(this.isClosed || this.votes",
      "removed",
      "Unreachable: `#ask` asks a node once, and accepts one reply",
    ],
    ["«if (this.#pending === 0) this.#lateListeners", "removed", MEMORY],
    ["=== «0») this.#lateListeners", "to 1000", MEMORY],
    ["«this.#lateListeners = undefined;»", "removed", MEMORY],
  ],
};
