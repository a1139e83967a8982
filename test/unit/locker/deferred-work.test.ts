/** Work that would start after the release is refused or reported. */
import { Readable } from "node:stream";

import { of } from "rxjs";
import { describe, expect, onTestFinished, test, vi } from "vitest";

import type { Locker } from "../../../src/index.ts";
import { createTestLocker } from "../../../src/integrations/testing/index.ts";

async function* rows() {
  yield 1;
}

function* numbers() {
  yield 1;
}

function warnings(): string[] {
  const found: string[] = [];
  const spy = vi.spyOn(process, "emitWarning").mockImplementation((text) => void found.push(String(text)));
  onTestFinished(() => spy.mockRestore());
  return found;
}

describe.each<[string, (locker: Locker, body: () => unknown) => Promise<unknown>]>([
  ["using", (locker, body) => locker.using("k", body)],
  ["tryUsing", (locker, body) => locker.tryUsing("k", body).then((run) => run.ran && run.value)],
  ["a named lock", (locker, body) => locker.lock("k").using({}, body)],
  ["a semaphore", (locker, body) => locker.semaphore("k", { permits: 2 }).using(body)],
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

  test.each<[string, unknown]>([
    ["a generator", rows()],
    ["a generator", numbers()],
    ["a stream", Readable.from([1])],
    ["a stream", new ReadableStream()],
    ["an Observable", of(1)],
    ["an array of promises", [Promise.resolve()]],
  ])("warns if the body returns %s", async (kind, result) => {
    await using locker = createTestLocker();
    const found = warnings();
    expect(await call(locker, async () => result)).toBe(result);
    expect(found).toEqual([expect.stringContaining(`returned ${kind}`)]);
  });
});

test("doesn't warn about finished results or a generator that the outer body consumes", async () => {
  await using locker = createTestLocker();
  const found = warnings();
  const strict = new Proxy({}, { has: () => expect.unreachable() });
  const results = [
    null,
    [1],
    new Map().values(),
    { rows: rows() },
    { subscribe() {} },
    new Response(""),
    strict,
  ];
  for (const result of results) await locker.using("k", () => result);
  await locker.using("k", async (within) => [...(await locker.using("k", { within }, () => numbers()))]);
  expect(found).toEqual([]);
});

test("logs at most ten warnings about deferred work", async () => {
  await using locker = createTestLocker();
  const found = warnings();
  for (let id = 0; id < 30; id++) await locker.using(`invoice:${id}`, () => rows());
  expect(found).toHaveLength(10);
  expect(found.at(-1)).toMatch(/"invoice:9".*suppressed/);
});
