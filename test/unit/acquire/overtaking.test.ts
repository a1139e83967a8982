/**
 * Who may go past whom, by tables of rows. A row has its tickets in the order of their arrival, each with its keys, and the question is whether
 * the last one may go: `ab` waits for a and b; `ab*` was called and asks the nodes; `ab*b` the same, and the nodes said that others have b;
 * `ab+` has its lock; `ab!` cannot be overtaken before the instant 100.
 */
import { describe, expect, test } from "vitest";

import { mayGo, type Rows } from "../../../src/acquire/overtaking.ts";
import { addTo } from "../../../src/acquire/rows.ts";
import { Ticket } from "../../../src/acquire/ticket.ts";

const CLOSED_UNTIL = 100;

function ticketOf(word: string): Ticket {
  const [, keys = "", mark = "", blockedOn = "", closed] = /^([a-z]+)([*+]?)([a-z]*)(!?)$/.exec(word) ?? [];
  if (keys === "") throw new Error(`no ticket is drawn as ${word}`);
  const ticket = new Ticket(keys.split(""));
  ticket.isInQueue = true;
  ticket.isActive = mark !== "";
  ticket.hasLock = mark === "+";
  ticket.blockedOn = blockedOn.split("");
  if (closed === "!") ticket.protectedUntil = CLOSED_UNTIL;
  return ticket;
}

function rowsOf(tickets: readonly Ticket[]): Rows<Ticket> {
  const rows: Rows<Ticket> = { waiting: new Map(), active: new Map(), readers: new Map() };
  for (const ticket of tickets)
    for (const key of ticket.nodeKeys) addTo(ticket.isActive ? rows.active : rows.waiting, key, ticket);
  return rows;
}

/** `without`: the place of a ticket that is about to leave. */
function mayLastGo(picture: string, now = 0, without?: number): boolean {
  const tickets = picture.split(" ").map(ticketOf);
  const last = tickets.at(-1);
  if (last === undefined) throw new Error("no ticket");
  return mayGo(last, rowsOf(tickets), now, without === undefined ? undefined : tickets[without]);
}

describe("whether the last call in the queue may proceed", () => {
  test.each<[string, boolean, string]>([
    ["a", true, "it is alone"],
    ["a+ b", true, "another key is taken"],
    ["a* b", true, "a call asks for another key"],
    ["a+ a", false, "its key is taken"],
    ["a* a", false, "a call asks for its key"],
    ["a*", true, "it is already active"],
    ["a*a a", false, "an earlier call is blocked on the same key"],
    ["a a", false, "a call came earlier"],
    ["a+ ab", false, "one of its two keys is taken"],
    ["b+ ab", false, "its second key is taken"],

    ["b+ ab a", true, "it overtakes a call that waits for b"],
    ["b+ ab b", false, "b is taken"],
    ["b+ ab ab", false, "both wait for b"],
    ["b+ ab ac", true, "it doesn't need b, so it overtakes"],
    ["b+ ab abc", false, "it waits for b as well"],
    ["b+ ab c a", true, "calls for other keys do not block it"],
    ["b+ a ab a", false, "a call for the same key came earlier"],
    ["ab a", false, "the earlier call isn't blocked"],
    ["c+ ab a", false, "the earlier call isn't blocked by the taken key"],

    ["ab* a", false, "the earlier call is active and has no reply yet"],
    ["ab*b a", true, "the nodes report that b is held"],
    ["ab*b b", false, "it needs b, which blocks the earlier call"],
    ["ab*ab a", true, "the earlier call is blocked on b as well as a"],
    ["ab+ a", false, "the earlier call holds its lock"],
    ["ab+b a", false, "the earlier call was blocked, but now holds its lock"],

    ["b+ ab! a", false, "a starved call can't be overtaken"],
    ["ab*b! a", false, "a starved active call can't be overtaken"],
    ["b+ ab! c", true, "a call for other keys need not overtake"],

    ["d+ cd bc", true, "cd waits for d"],
    ["d+ cd bc ab", false, "bc overtakes cd, so ab waits for bc"],
    ["d+ cd bc ab a", true, "a overtakes the blocked ab"],
    ["d+ cd bc* ab a", true, "a overtakes ab while bc is active"],
    ["d+ cd bc*c ab a", false, "ab overtakes the blocked bc, so a waits for ab"],
    ["d+ cd bc*c ab", true, "ab overtakes the blocked bc"],
  ])("in the queue '%s', the last call may proceed: %s (%s)", (picture, expected) => {
    expect(mayLastGo(picture)).toBe(expected);
  });
});

test.each<[string, number, boolean, string]>([
  ["b+ ab! a", CLOSED_UNTIL - 1, false, "the key is still reserved"],
  ["b+ ab! a", CLOSED_UNTIL, true, "the reservation has expired"],
])("in the queue '%s' at %d ms, the last call may overtake: %s (%s)", (picture, now, expected) => {
  expect(mayLastGo(picture, now)).toBe(expected);
});

describe("ignoring a call that is about to leave", () => {
  test.each<[string, number, boolean, string]>([
    ["a+ a", 0, true, "its only blocker leaves"],
    ["a+ a a", 0, false, "another call came earlier"],
    ["a+ b", 1, true, "the last call is the one ignored"],
    ["a+ b+ ab", 0, false, "the other key is still taken"],
    ["b+ ab a", 0, false, "then ab may go, and is not overtaken"],
    ["a+ ab a", 0, false, "then ab may go first"],
    ["a+ b+ ab a", 0, true, "a overtakes ab, which waits for b"],
  ])(
    "in the queue '%s' without call %d, the last call may proceed: %s (%s)",
    (picture, without, expected) => {
      expect(mayLastGo(picture, 0, without)).toBe(expected);
    },
  );
});

describe("the search for blockers is bounded", () => {
  /** Calls that are blocked on b, in front of one that wants a. */
  const stuck = (count: number) => ["b+", ...Array<string>(count).fill("ab"), "a"].join(" ");

  test.each<[number, boolean]>([
    [1, true],
    [32, true],
    [33, false],
  ])("a call may overtake %d blocked calls: %s", (count, expected) => {
    expect(mayLastGo(stuck(count))).toBe(expected);
  });

  /** A chain: each call wants its own key and that of the call before it. */
  function chain(length: number): boolean {
    const holder = new Ticket(["0"]);
    holder.isActive = holder.hasLock = true;
    const links = Array.from({ length }, (_, at) => new Ticket([String(at), String(at + 1)]));
    const last = new Ticket([String(length)]);
    return mayGo(last, rowsOf([holder, ...links, last]), 0);
  }

  test.each<[number, boolean]>([
    [1, true],
    [2, false],
    [3, true],
    [999, true],
    [1_000, false],
  ])(
    "in a chain of %d overlapping calls, every second call proceeds, so the next one may: %s",
    (length, expected) => {
      expect(chain(length)).toBe(expected);
    },
  );

  test("a chain of 50,000 overlapping calls doesn't overflow the stack", () => {
    expect(() => chain(50_000)).not.toThrow();
  });
});
