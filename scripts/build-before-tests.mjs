// A vitest global setup that updates build/, from which tests and their child processes load the library. vitest loads this file
// once per project, and one build serves all.

/** Global, because every load of this file has its own variables. */
const DONE = Symbol.for("holdfast.build-before-tests");

export async function setup() {
  if (Reflect.get(globalThis, DONE) === true) return;
  Reflect.set(globalThis, DONE, true);
  await Promise.all([import("./build-tools.mjs"), import("./build-tested.mjs")]);
}
