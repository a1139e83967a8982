/** Reads a small file or a pipe, in bounded time and memory. */
import { closeSync, constants, openSync, readSync, statSync } from "node:fs";

/** Several times a config file that inlines a whole CA bundle. */
const BYTES_MAX = 1_024 * 1_024;
/** For the program behind `<(…)`. A shorter wait refuses slow secret stores; a longer one delays the error. */
const PIPE_MS_MAX = 4_000;
/** For a program that has yet to open a named pipe. */
const WRITER_MS_MAX = 1_000;
const POLL_MS = 10;

/** Throws an error whose message continues "cannot be read: ". */
export function bytesInFile(path: string): Uint8Array {
  const stats = statSync(path);
  if (stats.isDirectory()) throw new Error("it is a folder");
  if (stats.isCharacterDevice() || stats.isBlockDevice()) throw new Error("it is a device, not a file");
  // A blocking open of a named pipe waits forever for a writer.
  const file = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
  try {
    return readToEnd(file, stats.isFIFO());
  } finally {
    closeSync(file);
  }
}

function readToEnd(file: number, isPipe: boolean): Uint8Array {
  const bytes = new Uint8Array(BYTES_MAX + 1);
  let length = 0;
  let waitedMs = 0;
  while (length <= BYTES_MAX) {
    const count = readAvailable(file, bytes.subarray(length));
    if (count === 0 && (length > 0 || !isPipe)) return bytes.subarray(0, length);
    length += count ?? 0;
    if (count !== undefined && count > 0) continue;
    if (count === 0 && waitedMs >= WRITER_MS_MAX) throw new Error("it is a pipe that no program writes to");
    if (waitedMs >= PIPE_MS_MAX)
      throw new Error(
        `it is a pipe that did not end within ${PIPE_MS_MAX / 1_000} s: save it to a file first`,
      );
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, POLL_MS);
    waitedMs += POLL_MS;
  }
  throw new Error("it is larger than 1 MiB");
}

/** Undefined if a pipe has a writer, but no data yet. */
function readAvailable(file: number, into: Uint8Array): number | undefined {
  try {
    return readSync(file, into);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "EAGAIN") return undefined;
    throw error;
  }
}
