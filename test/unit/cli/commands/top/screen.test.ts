/** What `top` shows fits its terminal, whatever keys are called; and what is confirmed is what was asked about. */
import * as fc from "fast-check";
import { expect, test } from "vitest";

import {
  frame,
  handleKey,
  INITIAL_STATE,
  shownLocks,
  type TopState,
} from "../../../../../cli/commands/top/screen.ts";
import { widthOf } from "../../../../../cli/output/layout.ts";
import type { FleetView, LockView } from "../../../../../src/for-cli.ts";
import { lockOf, viewOf } from "../../views.ts";

const same = (text: string): string => text;
const PLAIN = { good: same, bad: same, dim: same, strong: same, chosen: same };
const NODES = ["10.0.0.1:6379", "10.0.0.2:6379", "10.0.0.3:6379"];

const NOW_US = 1_795_000_000_000_000;

function lock(key: string, owner = "web-3:812", ageMs = 5_000): LockView {
  const fence = NOW_US - ageMs * 1_000;
  const holder = `${owner}#${fence}.1`;
  const held = { answered: true, mayHaveForgotten: false, holder, remainingMs: 9_000, fence: NOW_US };
  const silent = { ...held, answered: false, holder: undefined, remainingMs: 0, fence: 0 };
  const nodes = NODES.map((node, index) => ({ node, ...(index === 2 ? silent : held) }));
  const waiters = [{ waiter: "w#1", owner: "w", waitedMs: 1_000 }];
  return lockOf(key, holder, { owner, ageMs, fence, largestFence: NOW_US, waiters, nodes });
}

function stateOf(locks: readonly LockView[], more: Partial<TopState> = {}): TopState {
  const nodes = NODES.map((node, index) => ({
    node,
    shard: "",
    state: index === 2 ? ("unreachable" as const) : ("admitted" as const),
    detail: "may vote",
    votes: index !== 2,
    answered: index !== 2,
    trouble: index === 2 ? "connect ECONNREFUSED 10.0.0.3:6379 and much more than fits on a line" : undefined,
    latencyMs: index === 2 ? undefined : 0.4,
    skewMs: index === 2 ? undefined : 0.1,
    isScanned: index !== 2,
  }));
  return { ...INITIAL_STATE, view: viewOf(nodes, locks), ...more };
}

const press = (state: TopState, ...names: string[]) =>
  names.reduce<ReturnType<typeof handleKey>>(
    (step, name) => handleKey(step.state, { name, text: name.length === 1 ? name : "" }, 10),
    { state },
  );

const modes = ["list", "filter", "lock", "confirm", "help"] as const;

test.each(modes)(
  "in %s mode, a frame fills the terminal's height and never exceeds its width",
  async (mode) => {
    const property = fc.property(
      fc.array(fc.string({ unit: "grapheme", minLength: 1 }), { maxLength: 60 }),
      fc.integer({ min: 30, max: 220 }),
      fc.integer({ min: 1, max: 60 }),
      (keys, columns, rows) => {
        const locks = keys.map((key, index) => lock(key, `${key}:${"x".repeat(index)}`, index));
        const lines = frame(stateOf(locks, { mode, lockToRelease: locks[0] }), columns, rows, PLAIN);
        expect(lines).toHaveLength(rows);
        for (const line of lines) expect(widthOf(line)).toBeLessThanOrEqual(columns);
      },
    );
    await fc.assert(property);
  },
);

test.each([
  [80, 24],
  [200, 50],
])("a %ix%i screen shows nodes, locks, waiters and shortcuts", (columns, rows) => {
  const text = frame(stateOf([lock("report:nightly")]), columns, rows, PLAIN).join("\n");
  expect(text).toContain("2 of 3 nodes may vote  1 lock  1 waiting");
  expect(text).toMatch(/10\.0\.0\.3:6379 +unreachable +- +- +connect ECONNREFUSED/);
  expect(text).toMatch(/> report:nightly +web-3:812 +5\.0 s +9\.0 s/);
  expect(text).toContain("r release");
});

test("reports a missing quorum on the first line", () => {
  const state = stateOf([]);
  const nodes = (state.view as FleetView).nodes.map((node) => ({ ...node, votes: false }));
  const [first] = frame({ ...state, view: viewOf(nodes, []) }, 80, 24, PLAIN);
  expect(first).toContain("NO QUORUM: 0 of 3 nodes may vote");
});

test("the selected lock stays visible while scrolling through a long list", () => {
  const locks = Array.from({ length: 500 }, (_, index) => lock(`k${index}`, "a", 10_000 - index));
  let state = stateOf(locks);
  for (const name of ["down", "pagedown", "pagedown", "end", "up", "home", "down"]) {
    state = press(state, name).state;
    expect(frame(state, 80, 24, PLAIN).filter((line) => line.startsWith(">"))).toHaveLength(1);
  }
  expect(frame(state, 80, 24, PLAIN).join("\n")).toContain("> k1 ");
});

test("keyboard input changes the sort order, and edits and clears the filter", () => {
  const state = stateOf([lock("b", "zoe", 1), lock("a", "amy", 9), lock("c", "amy", 5)]);
  const keys = (each: TopState) => shownLocks(each).map(({ key }) => key);
  expect(keys(state)).toEqual(["a", "c", "b"]);
  expect(keys(press(state, "s", "s").state)).toEqual(["a", "b", "c"]);
  const typed = press(state, "/", "A", "m", "y").state;
  expect([typed.mode, typed.filter, keys(typed)]).toEqual(["filter", "Amy", ["a", "c"]]);
  expect(press(typed, "backspace", "return").state).toMatchObject({ mode: "list", filter: "Am" });
  expect(press(typed, "escape").state.filter).toBe("");
  // Keys of the list mean text while a filter is typed.
  expect(press(typed, "q", "r").action).toBeUndefined();
});

test("a confirmed release targets the lock and holder shown in the prompt", () => {
  const before = lock("k", "dead");
  const asked = press(stateOf([before, lock("other", "b", 1)]), "r").state;
  expect(frame(asked, 80, 24, PLAIN).at(-1)).toBe("Release k, held by dead? y or n");
  const later = { ...asked, view: { ...(asked.view as FleetView), locks: [lock("k", "alive")] } };
  expect(press(later, "y").action).toEqual({ kind: "release", lock: before });
  for (const key of ["n", "return", "escape", "q", "r", "Y"]) {
    const { state, action } = press(asked, key);
    expect([key, action, state.mode]).toEqual([key, undefined, "list"]);
  }
});

test.each([
  [70, 9, 80, 24],
  [5_000, 9, 80, 24],
  [300, 300, 40, 3],
])(
  "the release prompt shows the holder and choices (key length %i, owner length %i, screen %i x %i)",
  (keyLength, ownerLength, columns, rows) => {
    const key = "k".repeat(keyLength);
    const asked = press(stateOf([lock(key, "web-3:812".padEnd(ownerLength, "x"))]), "r").state;
    const lines = frame(asked, columns, rows, PLAIN);
    expect([lines.length, lines.at(-1)]).toEqual([rows, "y or n"]);
    expect(lines.join("\n")).toMatch(/Release\s+kkk[^]*held by\s+web-3:812/);
    if (keyLength === 70) expect(lines.join("\n")).toContain(`Release ${key},`);
  },
);

test("the outcome of a release stays visible after a long key", () => {
  const state = { ...stateOf([]), message: `${"k".repeat(5_000)}: released` };
  expect(frame(state, 80, 24, PLAIN).at(-1)).toContain("released");
});

test("the detail view shows each node's reply, and says when the lock is free again", () => {
  const state = press(stateOf([lock("k")]), "return").state;
  const text = frame(state, 80, 24, PLAIN).join("\n");
  expect(text).toContain(`holder       web-3:812#${NOW_US - 5_000_000}.1`);
  expect(text).toMatch(new RegExp(`fence +${NOW_US - 5_000_000}\n +largest seen +${NOW_US}`));
  expect(text).toMatch(/10\.0\.0\.3:6379 +no answer/);
  expect(text).toContain("1 waiting");
  const gone = { ...state, view: { ...(state.view as FleetView), locks: [lock("other")] } };
  expect(frame(gone, 80, 24, PLAIN).join("\n")).toContain("it is free now");
});
