/** The class, code and fields of every error that a program can catch. Messages may change. */
import type { Locker, LockerOptions } from "../../../src/index.ts";
import type { Build } from "./builds.ts";
import { plain, type Said } from "./differences.ts";

type Catchable = Error & Readonly<Record<string, unknown>>;

export async function failures(build: Build): Promise<Said> {
  const { index } = build;
  const keyPrefix = `${build.name}:failures:`;
  const locker = index.createLocker({ mode: "memory", owner: "me", keyPrefix, queueLengthMax: 0 });
  const other = index.createLocker({ mode: "memory", owner: "other", keyPrefix });
  await other.acquire("held", { autoExtend: true });
  const patience = new AbortController();
  const first = caught(locker.acquire("held", { waitMs: Infinity, signal: patience.signal }));
  const full = await caught(locker.acquire("held"));
  patience.abort();
  const errors: Readonly<Record<string, unknown>> = {
    "acquire in a full queue": full,
    "acquire of a held key": await caught(locker.acquire("held", { waitMs: 0 })),
    "acquire under a using of the same key": await caught(
      locker.using("a", () => locker.acquire("a", { waitMs: 0 })),
    ),
    "using within a lease of other keys": await caught(
      locker.using("a", (lease) => locker.using(["a", "b"], { within: lease }, () => 0)),
    ),
    "using within a shared lease": await caught(
      locker.using("a", { shared: true }, (lease) => locker.using("a", { within: lease }, () => 0)),
    ),
    "a lost lease": await lost(locker),
    "an unknown option": await caught(locker.acquire("a", { ttlMS: 1 } as object)),
    "an option out of range": await caught(locker.acquire("a", { ttlMs: 1 })),
    "no options": await caught(Promise.resolve().then(() => index.createLocker({} as LockerOptions))),
  };
  await Promise.all([locker.close(), other.close({ withinMs: 0 })]);
  await first;
  const closed = await caught(locker.acquire("a"));
  const all = { ...errors, "acquire of a closed locker": closed, ...made(build) };
  return Object.fromEntries(
    Object.entries(all).map(([when, error]) => [when, told(build, error as Catchable)]),
  );
}

/** Errors as users construct them in their tests. */
function made({ index, "redlock/index": redlock }: Build): Readonly<Record<string, unknown>> {
  const report = { node: "a", verdict: "refused", reason: "held", detail: "held", latencyMs: 1 } as const;
  return {
    "new QueueFullError()": new index.QueueFullError(7),
    "new QuorumUnreachableError()": new index.QuorumUnreachableError("k", 2, [report]),
    "new LeaseLostError()": new index.LeaseLostError({ keys: ["k"], fence: 7 }, "gone", [report]),
    "new ConfigError()": new index.ConfigError("wrong"),
    "new OptionRangeError()": new index.OptionRangeError("ttlMs", "be larger", 7),
    "new LockerClosedError()": new index.LockerClosedError(),
    "new ExecutionError()": new redlock.ExecutionError("no", []),
    "new ResourceLockedError()": new redlock.ResourceLockedError("no"),
  };
}

async function lost(locker: Locker): Promise<unknown> {
  const lease = await locker.acquire("a", { maxHoldMs: 1 });
  while (lease.isHeld()) await new Promise((resolve) => setTimeout(resolve, 1));
  const error = await caught(lease.extend());
  await lease.release();
  return error;
}

function told({ index }: Build, error: Catchable): unknown {
  const {
    stack: _,
    message,
    cause,
    ...fields
  } = Object.fromEntries(Object.getOwnPropertyNames(error).map((name) => [name, error[name]]));
  const classes = Object.entries(index).flatMap(([name, value]) =>
    name.endsWith("Error") && error instanceof (value as unknown as typeof Error) ? [name] : [],
  );
  return {
    fields: plain({ ...fields, errors: undefined }),
    "is an instance of": Object.fromEntries(classes.map((name) => [name, true])),
    "ends with its code": String(message).endsWith(`code: ${String(error["code"])}`),
    "has a cause": cause !== undefined,
    "is known by isHoldfastError": index.isHoldfastError(error),
  };
}

function caught(promise: Promise<unknown>): Promise<unknown> {
  return promise.then(
    () => Promise.reject(new Error("expected a rejection")),
    (error: unknown) => error,
  );
}
