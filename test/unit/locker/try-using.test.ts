/** The arguments of `tryUsing`. test/scripted/modes has its behaviour. */
import { describe, expect, expectTypeOf, test, vi } from "vitest";

import type { Locker, OncePer, RunResult } from "../../../src/index.ts";
import { createTestLocker } from "../../../src/integrations/testing/index.ts";
import { failure, wordsOf } from "../../harness/failure.ts";

/** As a JavaScript program calls it. */
type Untyped = (...given: unknown[]) => Promise<unknown>;

const body = vi.fn<() => number>(() => 1);
const WHY = "(tryUsing does not wait for a held key; using does)";
const ORDER = "tryUsing takes its options before the body and nothing after it";

describe.each<[string, (locker: Locker) => Untyped]>([
  ["a locker", (locker) => untyped(locker, "k")],
  ["a workspace", (locker) => untyped(locker.workspace("w"), "k")],
  ["a named lock", (locker) => untyped(locker.lock("k"))],
  ["a semaphore", (locker) => untyped(locker.semaphore("k", { permits: 2 }))],
])("%s", (_, tryUsingOf) => {
  test.each<[string, unknown[], string, string]>([
    ["a wait", [{ waitMs: 500 }, body], "OPTION_RANGE", `waitMs must be 0 or omitted ${WHY}, got 500`],
    ["a retry strategy", [{ retry: [10] }, body], "OPTION_RANGE", `retry must be omitted ${WHY}`],
    ["options after the body", [body, { ttlMs: 900 }], "CONFIG_INVALID", ORDER],
    ["an argument after options and body", [{}, body, 900], "CONFIG_INVALID", `${ORDER}, got 900`],
    ["a ttl in place of the options", [900, body], "CONFIG_INVALID", "options must be an object, got 900"],
    ["null as options", [null, body], "CONFIG_INVALID", "options must be an object, got null"],
    ["an unknown option", [{ ttl: 900 }, body], "CONFIG_INVALID", 'unknown option "ttl"'],
    ["a missing body", [{}], "OPTION_RANGE", "body must be a function"],
  ])("rejects %s", async (_what, given, code, words) => {
    await using locker = createTestLocker();
    body.mockClear();
    const error = await failure(tryUsingOf(locker)(...given));
    expect(error).toMatchObject({ code });
    expect(wordsOf(error)).toContain(words);
    expect(body).not.toHaveBeenCalled();
  });

  test("accepts waitMs: 0, undefined arguments, and a locker that has waitMs and retry", async () => {
    await using locker = createTestLocker({ waitMs: 500, retry: [10] });
    for (const given of [
      [{ waitMs: 0 }, body],
      [undefined, body],
      [body, undefined],
    ])
      expect(await tryUsingOf(locker)(...given)).toEqual({ ran: true, value: 1 });
  });

  test("rejects instead of skipping once the locker is closed", async () => {
    const locker = createTestLocker();
    const tryUsing = tryUsingOf(locker);
    await locker.close();
    expect(await failure(tryUsing(body))).toMatchObject({ code: "LOCKER_CLOSED" });
  });
});

test("a semaphore rejects reentrant: true, since a nested call takes another permit", async () => {
  await using locker = createTestLocker({ reentrant: true });
  const pool = locker.semaphore("k", { permits: 2 });
  expect(await failure(untyped(pool)({ reentrant: true }, body))).toMatchObject({ option: "reentrant" });
  const nested = await pool.tryUsing((outer) => pool.tryUsing((inner) => inner.slot !== outer.slot));
  expect(nested).toEqual({ ran: true, value: { ran: true, value: true } });
});

test("a named lock knows that it is held while the body runs", async () => {
  await using locker = createTestLocker();
  const lock = locker.lock("k");
  expect(await lock.tryUsing((lease) => lock.lease === lease)).toEqual({ ran: true, value: true });
  expect(lock.isHeld()).toBe(false);
});

test("a nested workspace has a typed tryUsing, whose result is that of oncePer", async () => {
  await using locker = createTestLocker();
  const tenant = locker.workspace("a").workspace("b");
  const result = await tenant.tryUsing("k", async ({ key }) => key);
  expectTypeOf(result).toEqualTypeOf<RunResult<string>>();
  expectTypeOf(result).toExtend<OncePer<string>>();
  expect(result).toEqual({ ran: true, value: "a%/b:k" });
});

function untyped(target: { readonly tryUsing: unknown }, ...keys: readonly string[]): Untyped {
  return (...given) => (target.tryUsing as Untyped)(...keys, ...given);
}
