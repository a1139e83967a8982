/** K4: a server's return starts few rounds at a time, and every lease gets one. */
import { expect, test } from "vitest";

import { VirtualClock } from "../../../lab/sim/virtual-clock.ts";
import { Restoration } from "../../../src/lease/restoration.ts";

const settled = () => new Promise((resolve) => setImmediate(resolve));

function holding(count: number) {
  const clock = new VirtualClock();
  const asked: number[] = [];
  const open: (() => void)[] = [];
  const leases = Array.from({ length: count }, (_, index) => ({
    pursue: () => {
      asked.push(index);
      return new Promise<undefined>((resolve) => open.push(() => resolve(undefined)));
    },
  }));
  const restoration = new Restoration(clock);
  const after = async (event: () => unknown) => {
    await event();
    await settled();
    await clock.advance(0);
    return asked.length;
  };
  return {
    clock,
    asked,
    after,
    begin: () => leases.forEach((each) => restoration.add(each)),
    reply: () => open.splice(0).map((end) => end()),
  };
}

test("the next 100 rounds begin after a pause of twice the last turn, which takes 1 s at most", async () => {
  const { clock, after, begin, reply } = holding(250);
  expect(await after(begin)).toBe(100);
  await clock.advance(10);
  await after(reply);
  expect(await after(() => clock.advance(19))).toBe(100);
  expect(await after(() => clock.advance(1))).toBe(200);
  expect(await after(() => clock.advance(2_999))).toBe(200);
  expect(await after(() => clock.advance(1))).toBe(250);
});

test("a second return repeats the rounds that have begun, behind the leases that still wait", async () => {
  const { asked, after, begin, reply } = holding(150);
  await after(begin);
  expect(await after(begin)).toBe(100);
  await after(reply);
  await after(reply);
  expect(asked).toEqual([...Array(150).keys(), ...Array(100).keys()]);
  // The last 50 rounds have half filled the next turn.
  expect(await after(begin)).toBe(300);
});

test("leases that come a few at a time, as from batches of extensions, share their turns", async () => {
  const { after, begin } = holding(60);
  expect(await after(begin)).toBe(60);
  expect(await after(begin)).toBe(100);
});
