/** Bugs in the measuring of time. */
import type { Mutant } from "./mutants.ts";

export const CLOCK_MUTANTS: readonly Mutant[] = [
  {
    name: "the wall clock is the clock",
    rule: "K6",
    file: "src/clock/elapsed-clock.ts",
    find: `    const now = monotonicMs * this.pace + this.#ahead;
    if (now > this.overdueAt) this.arm();
    return now;
  }

  coarseNow(): Instant {
    return this.#source.monotonicMs() * this.pace + this.#ahead;`,
    replace: `    if (wallMs > this.overdueAt) this.arm();
    return wallMs;
  }

  coarseNow(): Instant {
    return this.#source.wallMs();`,
  },
  {
    name: "jumps of the clocks are not seen",
    rule: "K6",
    file: "src/clock/elapsed-clock.ts",
    find: "      this.#ahead += jump * this.pace;",
    replace: "      this.#ahead += 0;",
  },
  {
    name: "the sleep of a slewed machine is taken as its clocks tell it",
    rule: "K6",
    file: "src/clock/elapsed-clock.ts",
    find: "      this.#ahead += jump * this.pace;",
    replace: "      this.#ahead += jump;",
  },
  {
    name: "a sleep in the noise of the wall clock drops the boot clock",
    rule: "K6",
    file: "src/clock/elapsed-clock.ts",
    find: "jump > BOOT_NOISE_MS + WALL_NOISE_MS",
    replace: "jump > BOOT_NOISE_MS",
  },
  {
    name: "a boot clock that lies is believed",
    rule: "K6",
    file: "src/clock/elapsed-clock.ts",
    find: "const isAlone = !this.#hasWallMovedSinceBoot;",
    replace: "const isAlone = false;",
  },
  {
    name: "an alarm that was lost is waited for",
    rule: "K2",
    file: "src/clock/system-clock.ts",
    find: " || this.coarseNow() > this.overdueAt",
    replace: "",
  },
  {
    name: "a client that is slewed does not follow the nodes' rate",
    rule: "K6",
    file: "src/clock/rate-watch.ts",
    find: "    this.#clock.follow(pace, lostMs);",
    replace: "    this.#clock.follow(1, lostMs);",
  },
  {
    name: "what was lost before a rate was known stays lost",
    rule: "K6",
    file: "src/clock/rate-watch.ts",
    find: "    this.#clock.follow(pace, lostMs);",
    replace: "    this.#clock.follow(pace, 0);",
  },
  {
    name: "one node's clock decides on the client's rate",
    rule: "K6",
    file: "src/clock/rate-watch.ts",
    find: "b.low - a.low)[this.quorum - 1]",
    replace: "b.low - a.low)[0]",
  },
  {
    name: "the quarantine in a cluster is as short as elsewhere",
    rule: "D1",
    file: "src/mandate/mandate.ts",
    find: "this.#isDeclared(marker) ? 0 : MANDATE_MS;",
    replace: "this.#isDeclared(marker) ? 0 : 0;",
  },
  {
    name: "no quarantine",
    rule: "G3",
    file: "src/clock/validity.ts",
    find: "return Math.ceil(maxTtlMs * (1 + unslewed(rules))) + 2 * rules.clockWindowMs;",
    replace: "return 0 * maxTtlMs * rules.driftFactor;",
  },
  {
    name: "half a quarantine",
    rule: "G3",
    file: "src/clock/validity.ts",
    find: "return Math.ceil(maxTtlMs * (1 + unslewed(rules))) + 2 * rules.clockWindowMs;",
    replace: "return Math.ceil((maxTtlMs / 2) * (1 + rules.driftFactor));",
  },
  {
    name: "a clock that was wrong some seconds ago speaks for one that is wrong now",
    rule: "G3",
    file: "src/clock/node-time.ts",
    find: "heardAt >= now - WITNESS_MS",
    replace: "heardAt <= now",
  },
  {
    name: "a late reply renews an old sample of a wrong clock",
    rule: "G3",
    file: "src/clock/node-time.ts",
    find: "nodeUs + (now - heardAt) * 1_000",
    replace: "now * 1_000 + arguments[0].sample.low",
  },
  {
    name: "no margin for clocks",
    rule: "C4",
    file: "src/clock/validity.ts",
    find: "MARGIN_WINDOWS = 3;",
    replace: "MARGIN_WINDOWS = 0;",
  },
  {
    name: "no drift",
    rule: "C4",
    file: "src/clock/validity.ts",
    find: "return ttlMs - EXPIRY_GRID_MS - Math.max(slew, steps);",
    replace: "return ttlMs - MARGIN_WINDOWS * rules.clockWindowMs;",
  },
  {
    name: "nothing is allowed for a client that is slewed",
    rule: "C4",
    file: "src/clock/validity.ts",
    find: "Math.max(slew, steps)",
    replace: "steps",
  },
];
