/**
 * Work that a body returns instead of awaiting it. What already runs, such as promises in an array, keeps the lock until it ends. What would
 * run only when it is consumed, such as a generator, is refused.
 */
import type { Duplex } from "node:stream";
import { finished } from "node:stream/promises";

import { callGuarded } from "../support/callbacks.ts";
import { ConfigError } from "../errors.ts";
import type { Lease } from "../lease/lease.ts";
import { checkFunction, isObject } from "../options/checks.ts";
import { quoted } from "../support/text.ts";

/** Of the objects in a result, so many are examined. The rest are only tested for being promises: a large result must stay cheap. */
const EXAMINED_MAX = 1_000;

/** The property of a returned object whose value needs no lock. */
const UNLOCKED = "result";

type Shape = Readonly<Record<string, unknown>>;

/** Refuses a generator function, since none of its code would run under the lock. */
export function checkBody(name: string, body: unknown): void {
  checkFunction(name, body);
  if (!tagOf(body).endsWith("GeneratorFunction")) return;
  throw new ConfigError(
    `${name} must not be a generator function: it would start after the lock is released. ` +
      "Iterate inside an async function, or acquire and release the lock inside the generator",
  );
}

/**
 * Settles once the work in a body's result has ended, and rejects if some of it failed or is refused. Undefined if there is none.
 * `isNested`: the lock outlasts this body, so its caller may consume a stream.
 */
export function workIn(result: unknown, lease: Lease, isNested = false): Promise<void> | undefined {
  if (!isObject(result)) return undefined;
  const work = new ReturnedWork(lease);
  work.search(result, !isNested);
  return work.isEmpty ? undefined : work.finish();
}

class ReturnedWork {
  readonly #lease: Lease;
  readonly #seen = new Set<object>();
  /** None rejects. The list grows while it is awaited. */
  readonly #running: Promise<unknown>[] = [];
  readonly #errors: unknown[] = [];

  constructor(lease: Lease) {
    this.#lease = lease;
  }

  get isEmpty(): boolean {
    return this.#running.length === 0 && this.#errors.length === 0;
  }

  async finish(): Promise<void> {
    for (const each of this.#running) await each;
    if (this.#errors.length > 0) throw this.#errors[0];
  }

  /** Breadth first. `isBare`: no object, Map or Set is around the value. In those, only promises count, and a stream is plain data. */
  search(result: unknown, isBare: boolean): void {
    const queue = [{ values: isObject(result) ? [result] : [], isBare }];
    for (const { values, isBare: areBare } of queue) {
      for (const value of values) {
        const inner = this.#tryToExamine(value, areBare);
        if (inner !== undefined) queue.push({ values: inner, isBare: areBare && Array.isArray(value) });
      }
    }
  }

  #tryToExamine(value: Shape, isBare: boolean): Shape[] | undefined {
    try {
      return this.#examine(value, isBare);
    } catch {
      return undefined; // A Proxy may refuse to be inspected.
    }
  }

  /** Returns the objects that it contains. */
  #examine(value: Shape, isBare: boolean): Shape[] | undefined {
    const isStarted = isPromise(value);
    if ((!isStarted && this.#seen.size >= EXAMINED_MAX) || this.#seen.has(value)) return undefined;
    this.#seen.add(value);
    if (isStarted) return this.#await(value, isBare);
    if (!isBare) return objectsIn(value);
    if (isNodeStream(value)) return this.#examineStream(value);
    const kind = lazyKindOf(value);
    return kind === undefined ? objectsIn(value) : this.#refuse(value, kind);
  }

  #examineStream(stream: Duplex): undefined {
    if (isPlainResult(stream)) return undefined;
    const hasEnd = isPipedInto(stream) || stream.writableEnded;
    if (!stream.readable)
      return hasEnd ? this.#await(finished(stream), false) : this.#refuse(stream, "a stream");
    // Backpressure pauses a pipe's source, so `readableFlowing` would leave the result to timing.
    if (stream.readableFlowing !== true && stream.listenerCount("data") === 0)
      return this.#refuse(stream, "a stream");
    // A logger or a connection never finishes, and others still use it.
    if (stream.writable && !hasEnd) return this.#refuse({}, "a stream");
    return this.#await(finished(stream), false);
  }

  #await(promise: unknown, isBare: boolean): undefined {
    const settled = Promise.resolve(promise).then(
      (value) => this.search(value, isBare),
      (error: unknown) => this.#errors.push(error),
    );
    this.#running.push(settled);
  }

  #refuse(work: object, kind: string): undefined {
    callGuarded(
      () => cancel(work),
      () => {},
    );
    const message =
      `the function under the lock ${quoted(this.#lease.keys)} has run, but returned ${kind}, whose work would run without the lock. ` +
      `Consume it inside the function. If it needs no lock, return it as { ${UNLOCKED} }`;
    this.#errors.push(new ConfigError(message));
  }
}

/** Of any realm, or of Bluebird. Other thenables, such as queries, start their work at each `then`. */
function isPromise(value: Shape): boolean {
  if (typeof value["then"] !== "function") return false;
  return tagOf(value) === "Promise" || typeof value["isPending"] === "function";
}

/** Calls no getter, and looks into no instance of another class. */
function objectsIn(value: object): Shape[] | undefined {
  if (Array.isArray(value)) return objectsInArray(value);
  const prototype: unknown = Object.getPrototypeOf(value);
  if (prototype !== null && Object.getPrototypeOf(prototype) !== null)
    return ["Map", "Set"].includes(tagOf(value))
      ? objectsInArray([...(value as Set<unknown>).values()])
      : undefined;
  return Object.keys(value)
    .map((name): unknown => name !== UNLOCKED && Object.getOwnPropertyDescriptor(value, name)?.value)
    .filter(isObject);
}

/** `Object.values` copies each number to the heap, so it is kept for sparse arrays, whose length may be 4 billion. */
function objectsInArray(array: readonly unknown[]): Shape[] {
  const objects: Shape[] = [];
  for (let index = 0; index < array.length; index++) {
    const each = array[index];
    if (each === undefined && !(index in array)) return Object.values(array).filter(isObject);
    if (isObject(each)) objects.push(each);
  }
  return objects;
}

function isNodeStream(value: object): value is Duplex {
  const { pipe, destroy, listenerCount } = value as Shape;
  return typeof pipe === "function" && typeof destroy === "function" && typeof listenerCount === "function";
}

function isPipedInto(stream: Duplex): boolean {
  return stream.listenerCount("unpipe") > 0;
}

/** A stream that is over, or an output as in `() => response.json(row)`. Sending a response is no work under the lock, and stdout never ends. */
function isPlainResult(stream: Duplex): boolean {
  const isOutput =
    "setHeader" in stream ? !isPipedInto(stream) : stream === process.stdout || stream === process.stderr;
  return isOutput || stream.destroyed || !(stream.readable || stream.writable || stream.writableEnded);
}

function lazyKindOf(value: Shape): string | undefined {
  const tag = tagOf(value);
  if (tag.endsWith("Generator") || tag === "Iterator Helper") return "a generator";
  if (Symbol.asyncIterator in value || /^(Writable|Transform)Stream$/.test(tag))
    return "a stream or async iterable";
  if (typeof value["then"] === "function")
    return "a query or another thenable that starts when it is awaited";
  // By the interop key that RxJS and its relatives share. `subscribe` alone would also match a Redis client.
  const { observable = "@@observable" } = Symbol as { observable?: symbol };
  return observable in value || "@@observable" in value ? "an Observable" : undefined;
}

/** The caller never gets it, so nothing else would stop its source or close its file. */
function cancel(work: object): unknown {
  if (isNodeStream(work)) return work.on("error", () => {}).destroy();
  if (tagOf(work) === "ReadableStream") return (work as ReadableStream).cancel();
  return (work as Partial<Iterator<unknown>>).return?.();
}

function tagOf(value: unknown): string {
  const tag: unknown = Reflect.get(value as object, Symbol.toStringTag);
  return typeof tag === "string" ? tag : "";
}
