/**
 * The clock by which leases end. The monotonic clock stops during a suspend, and the wall clock may step. So this one follows the
 * monotonic clock and adds every forward jump of the wall or boot clock, plus the noise by which it may be measured too short. At worst,
 * leases end early.
 * Kernel: one holder depends on this file.
 */
import { assert } from "../support/assert.ts";
import type { TimeSource, Instant, Paced } from "./clock.ts";

/** Date.now() is truncated to 1 ms and the clocks are read up to 1 ms apart: smaller differences are not steps. */
const WALL_NOISE_MS = 2;
/** /proc/uptime counts in steps of 10 ms; the noise of the wall clock comes on top. */
const BOOT_NOISE_MS = 12;
/**
 * The boot clock costs a system call. A suspend also moves the wall clock, so it is read then, and otherwise only at this interval, to
 * find out in time that it is fake.
 */
const BOOT_EVERY_MS = 250;
const READING_TRIES = 3;

export abstract class ElapsedClock implements Paced {
  pace = 1;
  protected overdueAt: Instant = Infinity;
  readonly #source: TimeSource;
  readonly #onJump: ((jumpMs: number) => void) | undefined;
  readonly #onBootDropped: (why: string, error?: unknown) => void;
  #ahead = 0;
  /** The wall and the boot clock minus the monotonic clock, as of their last step. */
  #wallOffset: number | undefined;
  #bootOffset: number | undefined;
  /** Monotonic time; Infinity once the boot clock is dropped. */
  #bootReadAt = -Infinity;
  /** Since `#bootOffset` was set: short suspends add up there before they count. */
  #hasWallMovedSinceBoot = true;

  constructor(
    source: TimeSource,
    onJump: ((jumpMs: number) => void) | undefined,
    onBootDropped: (why: string, error?: unknown) => void,
  ) {
    this.#source = source;
    this.#onJump = onJump;
    this.#onBootDropped = onBootDropped;
  }

  now(): Instant {
    let monotonicMs = this.#source.monotonicMs();
    let wallMs = this.#source.wallMs();
    if (this.#hasMoved(wallMs - monotonicMs))
      ({ monotonicMs, wallMs } = this.#readTogether(READING_TRIES - 1));
    const wallOffset = wallMs - monotonicMs;
    const hasWallMoved = this.#hasMoved(wallOffset);
    if (hasWallMoved || monotonicMs - this.#bootReadAt >= BOOT_EVERY_MS) {
      this.#hasWallMovedSinceBoot ||= hasWallMoved;
      const bootJump = this.#bootJump();
      // A suspend came between the two readings: read both again, so that it counts once.
      if (bootJump === "again") return this.now();
      const wallJump = hasWallMoved ? wallOffset - (this.#wallOffset ?? Infinity) + WALL_NOISE_MS : 0;
      const jump = Math.max(bootJump, wallJump);
      if (hasWallMoved) this.#wallOffset = wallOffset;
      this.#ahead += jump * this.pace; // A slewed machine measures its suspend with slewed clocks.
      if (jump > 0) this.#onJump?.(jump);
    }
    const now = monotonicMs * this.pace + this.#ahead;
    if (now > this.overdueAt) this.arm();
    return now;
  }

  coarseNow(): Instant {
    return this.#source.monotonicMs() * this.pace + this.#ahead;
  }

  steadyNow(): number {
    return this.#source.monotonicMs();
  }

  follow(pace: number, lostMs: number): void {
    assert(pace >= 1 && lostMs >= 0, "the elapsed clock would lose time");
    this.#ahead += this.#source.monotonicMs() * (this.pace - pace) + lostMs;
    this.pace = pace;
    this.arm();
  }

  /** For timers, which can observe the time but not change it: sets their alarm again. */
  protected abstract arm(): void;

  /** A pause between the two readings would look like a jump, so an interrupted reading is repeated. */
  #readTogether(tries = READING_TRIES): { monotonicMs: number; wallMs: number } {
    for (; ; tries--) {
      const monotonicMs = this.#source.monotonicMs();
      const wallMs = this.#source.wallMs();
      if (tries === 1 || this.#source.monotonicMs() - monotonicMs < 1) return { monotonicMs, wallMs };
    }
  }

  #hasMoved(wallOffset: number): boolean {
    const movedMs = Math.abs(wallOffset - (this.#wallOffset ?? -Infinity));
    return movedMs > WALL_NOISE_MS && Number.isFinite(wallOffset);
  }

  /** A container's /proc/uptime may be fake. A real suspend also moves the wall clock, so a jump of the boot clock alone is not trusted. */
  #bootJump(): number | "again" {
    const offset = this.#readBootOffset();
    if (offset === undefined) return 0;
    const jump = offset - (this.#bootOffset ?? offset);
    const isAlone = !this.#hasWallMovedSinceBoot;
    if (isAlone && jump < -BOOT_NOISE_MS) return this.#dropBoot("it runs slower than the monotonic clock");
    // A shorter suspend can hide in the noise of the wall clock.
    if (isAlone && jump > BOOT_NOISE_MS + WALL_NOISE_MS) {
      const { monotonicMs, wallMs } = this.#readTogether();
      if (this.#hasMoved(wallMs - monotonicMs)) return "again";
      return this.#dropBoot(`it jumped by ${jump} ms, which no other clock saw`);
    }
    if (jump > 0 && jump <= BOOT_NOISE_MS) return 0;
    this.#bootOffset = offset;
    this.#hasWallMovedSinceBoot = false;
    return jump > 0 ? jump + BOOT_NOISE_MS : 0;
  }

  /** Undefined without a boot clock, or if every reading was interrupted. */
  #readBootOffset(): number | undefined {
    try {
      for (let tries = READING_TRIES; tries > 0 && this.#bootReadAt < Infinity; tries--) {
        const atMs = this.#source.monotonicMs();
        const bootMs = this.#source.bootMs();
        if (bootMs === undefined) return undefined;
        if (!Number.isFinite(bootMs)) {
          this.#dropBoot("its reading is not a time");
        } else if (this.#source.monotonicMs() - atMs < 1) {
          this.#bootReadAt = atMs;
          return bootMs - atMs;
        }
      }
    } catch (error) {
      this.#dropBoot("it cannot be read", error);
    }
    return undefined;
  }

  /** Permanent: a clock that failed once proves nothing. The wall clock still shows suspends. */
  #dropBoot(why: string, error?: unknown): 0 {
    this.#bootReadAt = Infinity;
    this.#onBootDropped(why, error);
    return 0;
  }
}
