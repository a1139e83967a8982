/** The run coordinator, called as node-cron calls it. */
import { expect, test } from "vitest";

import type { Locks } from "../../../../src/index.ts";
import { type RunCoordinator, runCoordinator } from "../../../../src/integrations/plugins/node-cron.ts";
import { createTestLocker } from "../../../../src/integrations/testing/index.ts";
import { client, world } from "../../../scripted/support/sim-world.ts";

const LEASE_MS = 30_000;

test("exactly one caller runs each scheduled occurrence", async () => {
  await using locker = createTestLocker();
  const [one, other] = [runCoordinator(locker), runCoordinator(locker.workspace("tenant"))];
  const answers = (key: string) => Promise.all([1, 2, 3].map(() => one.shouldRun(key, LEASE_MS)));
  expect(await answers("report:2026-01-01T03:00:00.000Z")).toEqual([true, false, false]);
  expect(await answers("report:2026-01-01T03:00:01.000Z")).toEqual([true, false, false]);
  expect(await other.shouldRun("report:2026-01-01T03:00:00.000Z", LEASE_MS)).toBe(true);
  for (const second of ["00", "01"])
    for (const each of [one, other]) each.onComplete(`report:2026-01-01T03:00:${second}.000Z`);
});

test("while a run is in progress, only its own machine gets the next occurrences", async () => {
  await using locker = createTestLocker();
  const [one, other] = [runCoordinator(locker), runCoordinator(locker)];
  const at = (second: number) => `report:2026-01-01T03:00:0${second}.000Z`;
  const asks = async (second: number) => [
    await other.shouldRun(at(second), LEASE_MS),
    await one.shouldRun(at(second), LEASE_MS),
  ];
  expect(await one.shouldRun(at(0), LEASE_MS)).toBe(true);
  expect(await asks(1)).toEqual([false, true]);
  one.onComplete(at(0));
  expect(await asks(2)).toEqual([false, true]);
  for (const second of [1, 2]) one.onComplete(at(second));
  // The previous run's lock is still being released.
  expect(await one.shouldRun(at(3), LEASE_MS)).toBe(true);
  one.onComplete(at(3));
  expect(await other.shouldRun(at(3), LEASE_MS)).toBe(false);
  expect(await other.shouldRun(at(4), LEASE_MS)).toBe(true);
  other.onComplete(at(4));
});

test("a hung run blocks other machines until maxHoldMs", async () => {
  const here = await world("a b", {}, 3);
  const one = runCoordinator(client(here, 0).locker, { maxHoldMs: 60_000 });
  const other = runCoordinator(client(here, 1).locker);
  const asks = (asked: RunCoordinator, minute: number) =>
    here.simulation.run(asked.shouldRun(`report:2026-01-01T03:0${minute}:00.000Z`, LEASE_MS));
  expect([await asks(one, 0), await asks(other, 1)]).toEqual([true, false]);
  await here.simulation.pass(60_000);
  expect(await asks(other, 2)).toBe(true);
});

test("occurrence keys repeat every hour, unless the lease lasts that long", async () => {
  const keys: string[] = [];
  const locker = {
    oncePer: () => expect.unreachable(),
    whenFree: async (key: string) => {
      keys.push(key);
      return false;
    },
  };
  const coordinator = runCoordinator(locker);
  for (const [day, leaseMs] of [
    ["01", LEASE_MS],
    ["02", LEASE_MS],
    ["02", 3_600_000],
  ] as const)
    await coordinator.shouldRun(`a:b:2026-01-${day}T03:30:15.000Z`, leaseMs);
  expect(keys).toEqual(["a:b:30:15", "a:b:30:15", "a:b:2026-01-02T03:30:15.000Z"]);
});

test("runCoordinator() rejects invalid options at startup", () => {
  const locker = { oncePer: async () => ({ ran: false }) as const, whenFree: async () => true };
  expect(() => runCoordinator(locker, { maxHoldMs: 0 })).toThrow("maxHoldMs must be");
});

test("runCoordinator() accepts `Locks`, and rejects an object without oncePer or whenFree", async () => {
  await using locker = createTestLocker();
  const locks: Locks = locker;
  const coordinator = runCoordinator(locks);
  expect(await coordinator.shouldRun("report:2026-01-01T03:00:00.000Z", LEASE_MS)).toBe(true);
  coordinator.onComplete("report:2026-01-01T03:00:00.000Z");
  expect(() => runCoordinator({} as never)).toThrow("locker.oncePer must be a function");
  expect(() => runCoordinator({ oncePer() {} } as never)).toThrow("locker.whenFree must be a function");
});

test.each([LEASE_MS, 1_000_000])(
  "an occurrence stays done for a lease of %d ms after its process has ended, in every hour",
  async (leaseMs) => {
    const here = await world("operator", {}, 3);
    const asks = async (key: string) => {
      const machine = here.simulation.start(`at ${here.now()}`);
      const coordinator = runCoordinator(machine.locker);
      const mayRun = await here.simulation.run(coordinator.shouldRun(key, leaseMs));
      coordinator.onComplete(key);
      await here.simulation.pass(10);
      machine.crash();
      return mayRun;
    };
    for (const hour of [3, 4]) {
      const [key, began] = [`report:2026-01-01T0${hour}:00:00.000Z`, here.now()];
      expect(await asks(key)).toBe(true);
      await here.simulation.pass(leaseMs - 1_000);
      expect(await asks(key)).toBe(false);
      await here.simulation.pass(began + 3_600_000 - here.now());
    }
  },
);
