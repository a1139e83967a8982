/** Work that a body returns keeps the lock if it runs already, and is refused if it would start later. */
import { ServerResponse } from "node:http";
import { PassThrough, Readable, Writable } from "node:stream";
import { setImmediate } from "node:timers/promises";
import { callbackify } from "node:util";
import { runInNewContext } from "node:vm";

import { of } from "rxjs";
import { describe, expect, test, vi } from "vitest";

import type { Locker } from "../../../src/index.ts";
import { createTestLocker } from "../../../src/integrations/testing/index.ts";

async function* rows() {
  yield 1;
}

function* numbers() {
  yield 1;
}

const NEVER = new Promise(() => {});

/** Longer than a release in memory takes. */
async function later(): Promise<void> {
  for (let turn = 0; turn < 5; turn++) await setImmediate();
}

const writing = (work: () => Promise<void>) => (_chunk: unknown, _encoding: string) => work();

describe.each<[string, (locker: Locker, body: () => unknown) => Promise<unknown>]>([
  ["using", (locker, body) => locker.using("k", body)],
  ["tryUsing", (locker, body) => locker.tryUsing("k", body).then((run) => run.ran && run.value)],
  ["a named lock", (locker, body) => locker.lock("k").using({}, body)],
  ["a semaphore", (locker, body) => locker.semaphore("k", { permits: 2 }).using(body)],
  ["a nested call", (locker, body) => locker.using("k", (within) => locker.using("k", { within }, body))],
  ["lead", (locker, body) => locker.lead("k", body)],
  ["computeOnce", (locker, compute) => locker.computeOnce("k", { read: () => undefined, compute })],
  ["oncePer", (locker, body) => locker.oncePer("day", "k", body).then((run) => run.ran && run.value)],
])("deferred work in %s", (_, call) => {
  test.each([rows, numbers, rows.bind(undefined)])(
    "rejects a generator function as the body",
    async (body) => {
      await using locker = createTestLocker();
      await expect(call(locker, body)).rejects.toThrow(/must not be a generator function.*CONFIG_INVALID/);
    },
  );

  test.each<[string, () => unknown]>([
    ["a generator", rows],
    ["a generator", numbers],
    ["a generator", () => [1, Promise.resolve([rows()])]],
    ["a stream", () => Readable.from([1])],
    ["a stream", () => new Writable()],
    ["a stream", () => new ReadableStream()],
    ["a stream", () => new TransformStream()],
    ["an Observable", () => of(1)],
    // oxlint-disable-next-line unicorn/no-thenable -- As a query builder is.
    ["a query", () => [{ then: () => expect.unreachable() }]],
  ])("refuses %s, and frees the key", async (kind, make) => {
    await using locker = createTestLocker();
    await expect(call(locker, async () => make())).rejects.toThrow(
      new RegExp(`returned ${kind}.*CONFIG_INVALID`),
    );
    expect(locker.leases()).toEqual([]);
  });

  test.each<[string, (work: () => Promise<void>) => unknown]>([
    ["an array", (work) => [work(), 1]],
    ["an object", (work) => ({ sent: work() })],
    ["a Map", (work) => new Map([["a", work()]])],
    ["a Set", (work) => new Set([work()])],
    ["rows in an object", (work) => ({ rows: [{ id: 1, saved: work() }] })],
    ["the value of another promise", (work) => [later().then(() => [work()])]],
    ["the end of a long array", (work) => [...Array.from({ length: 5_000 }, () => ({})), work()]],
    ["another realm", (work) => runInNewContext("({ all: [(async () => work())()] })", { work }) as unknown],
    ["a stream that is read", (work) => Readable.from([1]).map(work).resume()],
    ["a sparse array", (work) => Object.assign([], { 4_000_000_000: work() })],
    ["a pipe", (work) => Readable.from(["a"]).pipe(new Writable({ write: callbackify(writing(work)) }))],
    [
      "a source that its pipe has paused",
      (work) => {
        const [source, full] = [
          Readable.from([1]).map(() => work().then(() => "x")),
          new PassThrough({ highWaterMark: 1 }),
        ];
        full.write("x");
        source.pipe(full);
        void later().then(() => full.resume());
        return source;
      },
    ],
  ])("keeps the lock for work in %s", async (_kind, make) => {
    await using locker = createTestLocker();
    const held: number[] = [];
    let result: unknown;
    const work = () => later().then(() => void held.push(locker.leases().length));
    expect(await call(locker, () => (result = make(work)))).toBe(result);
    expect(held).toEqual([1]);
  });
});

test("rejects with the first error among the promises, once all have settled", async () => {
  await using locker = createTestLocker();
  const saved = vi.fn<() => void>();
  const call = locker.using("k", () => [Promise.reject(new Error("declined")), later().then(saved)]);
  await expect(call).rejects.toThrow("declined");
  expect(saved).toHaveBeenCalled();
});

test("computeOnce rejects with the error of a promise that compute returns, and examines no stored value", async () => {
  await using locker = createTestLocker();
  const failing = { read: () => undefined, compute: () => [Promise.reject(new Error("declined"))] };
  await expect(locker.computeOnce("k", failing)).rejects.toThrow("declined");
  const file = Readable.from([1]);
  const read = vi.fn<() => unknown>().mockReturnValueOnce(undefined).mockReturnValue(file);
  expect(await locker.computeOnce("k", { read, compute: () => expect.unreachable() })).toBe(file);
  expect(file.destroyed).toBe(false);
});

test("a loss while the promises run is an error", async () => {
  await using locker = createTestLocker();
  const call = locker.using("k", () => [later().then(() => locker.lose("k"))]);
  await expect(call).rejects.toMatchObject({ code: "LEASE_LOST" });
});

test("stops the source of what it refuses", async () => {
  await using locker = createTestLocker();
  const [stream, cancel, generator] = [new PassThrough(), vi.fn<() => void>(), numbers()];
  const call = locker.using("k", () => [stream, new ReadableStream({ cancel }), generator]);
  await expect(call).rejects.toMatchObject({ code: "CONFIG_INVALID" });
  expect([stream.destroyed, cancel.mock.calls.length, generator.next().done]).toEqual([true, 1, true]);
});

test("refuses a logger that is a stream, which would never finish, and leaves it open", async () => {
  await using locker = createTestLocker();
  const logger = new PassThrough().resume();
  await expect(locker.using("k", () => logger)).rejects.toMatchObject({ code: "CONFIG_INVALID" });
  expect(logger.destroyed).toBe(false);
});

test("returns finished results, and what is marked as needing no lock", async () => {
  await using locker = createTestLocker();
  const strict = new Proxy({}, { has: () => expect.unreachable() });
  const circle: Record<string, unknown> = {};
  circle["self"] = [circle, Promise.resolve(circle)];
  const read = Readable.from([1]);
  await read.toArray();
  const get = vi.fn<() => void>();
  const results = [
    null,
    [1],
    new Map().values(),
    { rows: rows(), stream: new PassThrough(), feed: of(1) },
    new Set([new PassThrough()]),
    { result: [NEVER] },
    { result: NEVER },
    { subscribe() {} },
    Object.defineProperty({}, "lazy", { get, enumerable: true }),
    new Response(""),
    new ServerResponse({ method: "GET" } as never),
    read,
    circle,
    strict,
  ];
  for (const result of results) expect((await locker.using("k", () => result)) === result).toBe(true);
  expect(get).not.toHaveBeenCalled();
});

test("an outer body may consume the generator of a nested one", async () => {
  await using locker = createTestLocker();
  const call = locker.using("k", async (within) => [
    ...(await locker.using("k", { within }, () => numbers())),
  ]);
  expect(await call).toEqual([1]);
});

test("a named lock can't be awaited, also in a workspace", async () => {
  await using locker = createTestLocker();
  for (const locks of [locker, locker.workspace("tenant")])
    await expect(Promise.resolve(locks.lock("k"))).rejects.toThrow(/acquires nothing.*CONFIG_INVALID/);
  const { lock } = await Promise.resolve({ lock: locker.lock("k") });
  expect(await lock.using(() => "done")).toBe("done");
});
