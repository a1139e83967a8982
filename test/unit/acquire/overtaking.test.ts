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
  const rows: Rows<Ticket> = { waiting: new Map(), active: new Map() };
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

describe("the last of the row may go", () => {
  test.each<[string, boolean, string]>([
    ["a", true, "it is alone"],
    ["a+ b", true, "another key is taken"],
    ["a* b", true, "a call asks for another key"],
    ["a+ a", false, "its key is taken"],
    ["a* a", false, "a call asks for its key"],
    ["a*", true, "it was called itself"],
    ["a*a a", false, "a call is blocked on its key, and wants no other"],
    ["a a", false, "a call came earlier"],
    ["a+ ab", false, "one of its two keys is taken"],
    ["b+ ab", false, "the other one is"],

    ["b+ ab a", true, "past one that waits for b"],
    ["b+ ab b", false, "b is taken"],
    ["b+ ab ab", false, "both wait for b"],
    ["b+ ab ac", true, "past one that waits for b, which it does not want"],
    ["b+ ab abc", false, "it waits for b as well"],
    ["b+ ab c a", true, "calls for other keys do not block it"],
    ["b+ a ab a", false, "one of its own kind came earlier"],
    ["ab a", false, "the one before may go itself"],
    ["c+ ab a", false, "the one before may go itself, though another key is taken"],

    ["ab* a", false, "the one before was called, and nothing is known of its keys yet"],
    ["ab*b a", true, "the nodes said that others have b"],
    ["ab*b b", false, "the same, and b is what it wants"],
    ["ab*ab a", true, "both are with others: it is stuck on b all the same"],
    ["ab+ a", false, "the one before has its lock"],
    ["ab+b a", false, "the one before has its lock, whatever it was stuck on earlier"],

    ["b+ ab! a", false, "a call that lost a chance is not overtaken"],
    ["ab*b! a", false, "nor past one that was called and lost a chance"],
    ["b+ ab! c", true, "a call for other keys need not overtake"],

    ["d+ cd bc", true, "cd waits for d"],
    ["d+ cd bc ab", false, "bc goes past cd, so that ab waits for bc"],
    ["d+ cd bc ab a", true, "and a goes past ab"],
    ["d+ cd bc* ab a", true, "the same while bc asks"],
    ["d+ cd bc*c ab a", false, "bc is stuck as well: ab goes past bc, and a waits for ab"],
    ["d+ cd bc*c ab", true, "the same, seen by ab"],
  ])("%s: %s, %s", (picture, expected) => {
    expect(mayLastGo(picture)).toBe(expected);
  });
});

test.each<[string, number, boolean, string]>([
  ["b+ ab! a", CLOSED_UNTIL - 1, false, "before its time is over"],
  ["b+ ab! a", CLOSED_UNTIL, true, "when its time is over"],
])("%s at %d: %s, %s", (picture, now, expected) => {
  expect(mayLastGo(picture, now)).toBe(expected);
});

describe("as if one had left", () => {
  test.each<[string, number, boolean, string]>([
    ["a+ a", 0, true, "the only one in its way"],
    ["a+ a a", 0, false, "another one came earlier"],
    ["a+ b", 1, true, "itself"],
    ["a+ b+ ab", 0, false, "the other key is still taken"],
    ["b+ ab a", 0, false, "then ab may go, and is not overtaken"],
    ["a+ ab a", 0, false, "then ab may go first"],
    ["a+ b+ ab a", 0, true, "a goes past ab, which waits for b"],
  ])("%s, without no. %d: %s, %s", (picture, without, expected) => {
    expect(mayLastGo(picture, 0, without)).toBe(expected);
  });
});

describe("the search ends", () => {
  /** Calls that are blocked on b, in front of one that wants a. */
  const stuck = (count: number) => ["b+", ...Array<string>(count).fill("ab"), "a"].join(" ");

  test.each<[number, boolean]>([
    [1, true],
    [32, true],
    [33, false],
  ])("past %d that are stuck: %s", (count, expected) => {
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
  ])("at the end of a chain of %d: every other one may go, so the last may: %s", (length, expected) => {
    expect(chain(length)).toBe(expected);
  });

  test("in a chain that is too long to be followed it answers all the same", () => {
    expect(() => chain(50_000)).not.toThrow();
  });
});
