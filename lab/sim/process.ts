/** A simulated client process, with a monotonic, a wall and a boot clock. It runs only on deliveries, so a pause just delays them. */
import type { SimulatedClocks } from "../../src/for-lab.ts";
import type { Timer, VirtualClock } from "./virtual-clock.ts";

/** Any wall-clock time would do. */
const WALL_START_MS = 1_800_000_000_000;
const UPTIME_MS = 10_000;
/** /proc/uptime counts in hundredths of a second. */
const BOOT_GRID_MS = 10;
const TIMEOUT_PARTS = 8;
const UNPACED = { pace: 1, before: 1, since: -Infinity };

export class SimProcess {
  readonly name: string;
  /** Called at every clock read. The process pauses there for the returned time, in ms. */
  hesitate: () => number = () => 0;
  readonly #clock: VirtualClock;
  readonly #rate: number;
  /** By locker name: its clock's rate against the monotonic clock, from its last `clock-rate` event. */
  readonly #paces = new Map<string, typeof UNPACED>();
  #wallStepMs = 0;
  #suspendedMs = 0;
  #stoppedUntil = 0;
  #blockedUntil = 0;
  #isAlive = true;
  readonly #suspensions: { readonly from: number; readonly ms: number }[] = [];
  #waiting: (() => void)[] = [];

  constructor(name: string, clock: VirtualClock, rate = 1) {
    this.name = name;
    this.#clock = clock;
    this.#rate = rate;
  }

  get isAlive(): boolean {
    return this.#isAlive;
  }

  /** The time inside the process. It is ahead of the virtual clock after a pause in the middle of a turn. */
  get localNow(): number {
    return Math.max(this.#clock.now(), this.#stoppedUntil);
  }

  /** The clock rate of its first locker. */
  get rate(): number {
    return this.rateOf(this.name);
  }

  /** @internal */
  rateOf(locker: string): number {
    return this.#rate * (this.#paces.get(locker) ?? UNPACED).pace;
  }

  /** Runs `run` now, or in call order once the process resumes. Does nothing in a killed process. */
  deliver(run: () => void): void {
    if (!this.#isAlive) return;
    if (this.#waiting.length === 0 && this.#clock.now() >= this.#resumesAt) return run();
    this.#waiting.push(run);
    if (this.#waiting.length === 1) this.#planDelivery();
  }

  /** Runs `run` after `delayMs` on the machine's monotonic clock. */
  after(delayMs: number, run: () => void): Timer {
    return this.#clock.at(this.localNow + delayMs / this.#rate, () => this.deliver(run));
  }

  /** @internal A timeout of a client library. It runs in parts, so that a pause of the process uses up only one of them. */
  afterRunning(ms: number, run: () => void): Timer {
    let [left, isCancelled] = [TIMEOUT_PARTS, false];
    let timer: Timer;
    const next = (): void => {
      if (left-- === 0) run();
      else timer = this.after(ms / TIMEOUT_PARTS, () => this.deliver(() => isCancelled || next()));
    };
    next();
    return {
      cancel() {
        isCancelled = true;
        timer.cancel();
      },
    };
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.after(ms, resolve));
  }

  /** Runs `look` with `hesitate` disabled, so that observing the process does not pause it. */
  undisturbed<T>(look: () => T): T {
    const { hesitate } = this;
    this.hesitate = () => 0;
    try {
      return look();
    } finally {
      this.hesitate = hesitate;
    }
  }

  /** SIGSTOP, and SIGCONT after `ms`. */
  stop(ms: number): void {
    this.#stoppedUntil = this.localNow + ms;
  }

  /** @internal A synchronous step: no timer runs and no message is read, while the code that calls this sees time pass. */
  block(ms: number): void {
    this.#blockedUntil = this.#clock.now() + ms;
  }

  /** SIGCONT: ends a stop early. */
  continue(): void {
    this.#stoppedUntil = Math.min(this.#stoppedUntil, this.#clock.now());
    if (this.#waiting.length > 0) this.#planDelivery();
  }

  /** Suspends the machine, which also stops its monotonic clock. */
  suspend(ms: number): void {
    this.#suspensions.push({ from: this.localNow, ms });
    this.stop(ms);
    this.#suspendedMs += ms;
  }

  /** Records that a locker's clock runs at a new pace. */
  follow(pace: number, locker: string = this.name): void {
    this.#paces.set(locker, {
      pace,
      before: (this.#paces.get(locker) ?? UNPACED).pace,
      since: this.localNow,
    });
  }

  /** When an operation began that took `durationMs` by a locker's clock and ended by `end`. A range if the pace changed meanwhile. */
  beginsOf(
    end: number,
    durationMs: number,
    locker: string = this.name,
  ): { earliest: number; latest: number } {
    const { pace, before, since } = this.#paces.get(locker) ?? UNPACED;
    const begin = this.#beginAt(end, durationMs, this.#rate * pace);
    const atOldPace = this.#beginAt(end, durationMs, this.#rate * before);
    const earliest = Math.min(begin, atOldPace);
    if (since > earliest) return { earliest, latest: Math.max(begin, atOldPace, since) };
    return { earliest: begin, latest: begin };
  }

  #beginAt(end: number, durationMs: number, rate: number): number {
    let begin = end - durationMs / rate;
    for (const { from, ms } of this.#suspensions.toReversed()) if (from + ms > begin) begin -= ms;
    return begin;
  }

  /** The clock of the memory mode, in µs; never goes back. */
  micros(): number {
    return Math.floor((WALL_START_MS + (this.localNow - this.#suspendedMs) * this.#rate) * 1_000);
  }

  stepWall(ms: number): void {
    this.#wallStepMs += ms;
  }

  /** SIGKILL. */
  kill(): void {
    this.#isAlive = false;
    this.#waiting = [];
  }

  clocks(): SimulatedClocks {
    const elapsed = () => {
      // At most one pause per turn, so that `localNow` stays close to the virtual clock.
      const ms = this.localNow > this.#clock.now() ? 0 : this.hesitate();
      if (ms > 0) this.stop(ms);
      return this.localNow;
    };
    return {
      monotonicMs: () => UPTIME_MS + (elapsed() - this.#suspendedMs) * this.#rate,
      wallMs: () => Math.floor(WALL_START_MS + this.#wallStepMs + elapsed() * this.#rate),
      bootMs: () => UPTIME_MS + Math.floor((elapsed() * this.#rate) / BOOT_GRID_MS) * BOOT_GRID_MS,
      alarm: (delayMs, ring) => ({ ...this.after(delayMs, ring), hold: () => {} }),
      close: () => {},
    };
  }

  get #resumesAt(): number {
    return Math.max(this.#stoppedUntil, this.#blockedUntil);
  }

  #planDelivery(): void {
    this.#clock.at(Math.max(this.localNow, this.#blockedUntil), () => {
      if (this.#clock.now() < this.#resumesAt) return this.#planDelivery();
      const run = this.#waiting.shift();
      // After `continue`, an earlier timer may have emptied the list.
      if (this.#waiting.length > 0) this.#planDelivery();
      run?.();
    });
  }
}
