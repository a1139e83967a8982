/** Fakes the wall clock of one running process through a preloaded library (clockshim.c, compiled on first use). */
import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import {
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  readFileSync,
  renameSync,
  rmSync,
  writeSync,
} from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { onPath } from "../machine/on-path.ts";
import { messageOf } from "../../../src/for-lab.ts";

const NANOS_PER_MS = 1_000_000n;
const REAL_RATE = 1_000_000_000n;
const SEQUENCE_BYTES = 8;
const REST_BYTES = 24;

/** Controls the wall clock of one process. Other processes may share the control file. */
export class NodeClock {
  readonly controlFile: string;
  readonly #file: number;
  #sequence = 0n;
  #baseReal = 0n;
  #baseFake = 0n;
  #rate = REAL_RATE;

  constructor(controlFile: string) {
    this.controlFile = controlFile;
    this.#file = openSync(controlFile, "w");
    this.#write();
  }

  /** Steps forward or, with a negative value, back; the clock goes on at its rate. */
  step(ms: number): void {
    this.#baseFake += BigInt(Math.round(ms * 1e6));
    this.#write();
  }

  /** 1 is normal speed, and 0 freezes the clock. */
  rate(factor: number): void {
    this.#rebase();
    this.#rate = BigInt(Math.round(factor * 1e9));
    this.#write();
  }

  freeze(): void {
    this.rate(0);
  }

  /** The time since the epoch. Exact only while the clock is frozen. */
  setMicros(micros: bigint): void {
    this.#rebase();
    this.#baseFake = micros * 1_000n;
    this.#write();
  }

  freezeAt(micros: number | bigint): void {
    this.#rate = 0n;
    this.setMicros(BigInt(micros));
  }

  reset(): void {
    this.#baseReal = this.#baseFake = 0n;
    this.#rate = REAL_RATE;
    this.#write();
  }

  close(): void {
    closeSync(this.#file);
  }

  #rebase(): void {
    const now = BigInt(Date.now()) * NANOS_PER_MS;
    this.#baseFake += ((now - this.#baseReal) * this.#rate) / REAL_RATE;
    this.#baseReal = now;
  }

  #write(): void {
    const rest = Buffer.alloc(REST_BYTES);
    [this.#baseReal, this.#baseFake, this.#rate].forEach((value, index) =>
      rest.writeBigInt64LE(value, 8 * index),
    );
    this.#writeSequence();
    writeSync(this.#file, rest, 0, REST_BYTES, SEQUENCE_BYTES);
    this.#writeSequence();
  }

  /** Odd during a write: a reader then tries again. */
  #writeSequence(): void {
    const sequence = Buffer.alloc(SEQUENCE_BYTES);
    sequence.writeBigInt64LE(++this.#sequence);
    writeSync(this.#file, sequence, 0, SEQUENCE_BYTES, 0);
  }
}

/** The environment that gives a process, and its children, the clock of this control file. */
export function clockShimEnv(controlFile: string): Record<string, string> {
  return { LD_PRELOAD: (compiled ??= compile()), HOLDFAST_CLOCK_FILE: controlFile };
}

/** Why clocks cannot be faked here, if they cannot. */
export function clockShimUnavailable(): string | undefined {
  try {
    compiled ??= compile();
    return undefined;
  } catch (error) {
    return messageOf(error);
  }
}

let compiled: string | undefined;

/** Compiles once per source and machine, first under a unique name, since several test workers may compile at once. */
function compile(): string {
  if (process.platform !== "linux") throw new Error("faking clocks needs Linux");
  const source = fileURLToPath(new URL("clockshim.c", import.meta.url));
  const hash = createHash("sha256").update(readFileSync(source)).digest("hex").slice(0, 16);
  const target = join(cacheFolder(), `clockshim-${process.arch}-${hash}.so`);
  if (existsSync(target)) return target;
  const compiler = onPath("gcc") ?? onPath("cc");
  if (compiler === undefined) throw new Error("faking clocks needs a C compiler: gcc or cc on PATH");
  const unfinished = `${target}.${process.pid}`;
  const { status, stderr } = spawnSync(compiler, ["-O2", "-shared", "-fPIC", "-o", unfinished, source], {
    encoding: "utf8",
  });
  if (status !== 0) {
    rmSync(unfinished, { force: true });
    throw new Error(`the clock shim does not compile: ${stderr.trim()}`);
  }
  renameSync(unfinished, target);
  return target;
}

/** The user's own cache folder, where other users cannot plant a library. */
function cacheFolder(): string {
  const folder = join(process.env["XDG_CACHE_HOME"] || join(homedir(), ".cache"), "holdfast");
  mkdirSync(folder, { recursive: true, mode: 0o700 });
  return folder;
}
