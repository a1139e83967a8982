/** K12: what follows an undecided round, and in which order the jobs of a lease run. */
import { expect, test } from "vitest";

import {
  type Goal,
  IDLE,
  type Job,
  nextRoundStep,
  type Prospect,
  type RoundsEvent,
  type RoundsState,
} from "../../../src/lease/round-step.ts";

/** Here a round's result is its prospect. */
type Kind = Prospect["kind"] | "decided";

function rounds(bearsSilenceMs = Infinity) {
  let state: RoundsState<Job<Kind>> = IDLE;
  const prospectOf = (_: Goal, results: readonly Kind[]) => ({
    kind: results.at(-1) as Prospect["kind"],
    repeats: results.length - 1,
  });
  const isDecided = (result: Kind) => result === "decided";
  const facts = { isDecided, now: 0, remainingMs: 8_000, leadMs: 100, bearsSilenceMs, prospectOf };
  const on = (event: RoundsEvent<Job<Kind>, Kind>) => {
    const next = nextRoundStep(state, event, facts);
    state = next;
    return next.step;
  };
  const ask = (goal: Goal, ttlMs = 0) => on({ type: "asked", job: { goal, ttlMs } });
  return { facts, on, ask, reply: (result: Kind) => on({ type: "replied", result }) };
}

/** When rounds are sent and the job settles, in 11 s, if each ends at once with this prospect. */
function courseOf(goal: Goal, kind: Kind, bearsSilenceMs?: number) {
  const { facts, on, ask, reply } = rounds(bearsSilenceMs);
  const sent: number[] = [];
  for (let step = ask(goal); facts.now < 11_000;) {
    if (step.do === "settle") return { sent, settled: facts.now };
    if (step.do === "send") sent.push(facts.now);
    else facts.now = step.until;
    step = step.do === "send" ? reply(kind) : on({ type: "woke" });
  }
  return { sent };
}

test.each<[Kind, number, number[], number]>([
  ["decided", Infinity, [0], 0],
  ["hopeless", Infinity, [0], 0],
  ["corrected", Infinity, [0, 0, 100, 200], 200],
  ["pending", Infinity, [0], 10_000],
  ["pending", 250, [0], 250],
  ["recovered", 250, [0, 0], 0],
])(
  "if rounds stay %s, a call that bears %d ms of silence sends at %j and settles at %d ms",
  (kind, ms, sent, settled) => {
    expect(courseOf("extend", kind, ms)).toEqual({ sent, settled });
  },
);

test("a call asks servers that keep being late ever more rarely, for 10 s", () => {
  const { sent, settled } = courseOf("extend", "recovered");
  expect([sent.slice(0, 9), settled]).toEqual([[0, 0, 10, 30, 70, 150, 310, 560, 810], 9_810]);
});

test.each<Kind>(["hopeless", "pending"])(
  "an automatic extension that stays %s starts over, and never gives up",
  (kind) => {
    expect(courseOf("renew", kind)).toEqual({
      sent: Array.from({ length: 11 }, (_, second) => 1_000 * second),
    });
  },
);

test("calls share a round only if they ask the same, and it begins after them", () => {
  const { on, ask, reply } = rounds();
  expect([1, 1, 2, 1].map((ttlMs) => ask("extend", ttlMs).do)).toEqual(["send", "wait", "wait", "wait"]);
  for (const ttls of [[1], [1, 1], [2]]) {
    expect(reply("decided")).toMatchObject({ do: "settle", jobs: ttls.map((ttlMs) => ({ ttlMs })) });
    on({ type: "woke" });
  }
});

test("a job that waits for a server doesn't hold up the automatic extension", () => {
  const { ask, reply } = rounds();
  ask("restore");
  expect([reply("pending").do, ask("renew").do]).toEqual(["wait", "send"]);
});

test("a release waits for a batch in flight, and no round follows", () => {
  const { on, ask } = rounds();
  const steps = [on({ type: "batched" }), ask("extend"), on({ type: "ended" }), ask("end")];
  steps.push(on({ type: "replied" }), ask("restore"));
  expect(steps.map((step) => step.do)).toEqual(["wait", "wait", "wait", "wait", "settle", "settle"]);
});

test("a detach gives each earlier call one round", () => {
  const { ask, reply } = rounds();
  for (const goal of ["restore", "extend", "end"] as const) ask(goal);
  expect(reply("corrected")).toMatchObject({ do: "send", job: { goal: "extend" } });
  expect(reply("corrected")).toMatchObject({
    jobs: [{ goal: "end" }, { goal: "restore" }, { goal: "extend" }],
  });
});

test("a pause of the process uses up no patience", () => {
  const { facts, on, ask, reply } = rounds();
  ask("extend");
  reply("pending");
  facts.now = 6_000;
  expect(on({ type: "woke" })).toEqual({ do: "wait", until: 6_250 });
});

test("L12: restoring waits for an automatic extension that is between two rounds", () => {
  const { facts, on, ask, reply } = rounds();
  ask("renew");
  reply("pending");
  expect(ask("restore")).toEqual({ do: "wait", until: 1_000 });
  facts.now = 1_000;
  expect(on({ type: "woke" })).toMatchObject({ do: "send", job: { goal: "renew" } });
  expect(reply("decided")).toMatchObject({ do: "settle", jobs: [{ goal: "renew" }] });
  expect(on({ type: "woke" })).toMatchObject({ do: "send", job: { goal: "restore" } });
});
