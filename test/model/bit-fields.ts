/** Bit fields in 32-bit words, so that millions of states fit in memory. */
export interface Field {
  readonly shift: number;
  readonly bits: number;
}

export function read(word: number, { shift, bits }: Field): number {
  return (word >>> shift) & ((1 << bits) - 1);
}

export function write(word: number, { shift, bits }: Field, value: number): number {
  return (word & ~(((1 << bits) - 1) << shift)) | (value << shift);
}

/** An element that must exist. */
export function at<T>(array: ArrayLike<T>, index: number): T {
  return array[index] as T;
}

/**
 * `at` for the words of states. V8 optimizes an element access only while it sees few kinds of array: this saves 20% with four
 * equal proposals on three nodes.
 */
export function wordAt(words: Uint32Array, index: number): number {
  return words[index] as number;
}

/** Several times faster than `set` for arrays of a few words. */
export function copy(from: Uint32Array, to: Uint32Array, offset = 0): void {
  for (let index = 0; index < from.length; index++) to[offset + index] = wordAt(from, index);
}
