/** What a live view keeps from one poll to the next, and whom it calls a former holder. */
import { expect, test } from "vitest";

import { renderMetrics } from "../../../cli/commands/serve/metrics.ts";
import { RecentEvents } from "../../../cli/commands/serve/recent-events.ts";
import { frame, INITIAL_STATE } from "../../../cli/commands/top/screen.ts";
import { type FleetView, isComplete, type NodeView, verdictsOn } from "../../../src/operator/fleet-view.ts";
import { withLastKnown } from "../../../src/operator/last-known.ts";
import { lockView } from "../../../src/recipes/lock-view.ts";
import { entryOf, readingOf } from "./readings.ts";

/**
 * Polls one key every second, whose lock always has 2.5 s left. A sign for each node:
 * a letter: held by that owner · `-`: free · `!`: it lost its data · `?`: no answer.
 */
function after(...pictures: string[]) {
  const events = new RecentEvents();
  let view!: FleetView;
  for (const [poll, picture] of pictures.entries()) {
    const signs = picture.split("");
    const nodes = signs.map((sign, index) => {
      const state = sign === "!" ? "quarantined" : "admitted";
      return {
        node: `n${index}`,
        shard: "",
        state,
        detail: "",
        answered: sign !== "?",
        isScanned: true,
      } as NodeView;
    });
    const readings = signs.map((sign) => {
      if (!"ab".includes(sign)) return sign === "?" ? undefined : readingOf({});
      const entry = entryOf(sign, { endsUs: 2_500_000, fence: 1 });
      return readingOf({ holder: entry.holder, remainingMs: 2_500, entries: [entry] });
    });
    const lock = lockView("k", "", nodes, readings);
    const polled = {
      atMs: poll * 1_000,
      nodes,
      locks: lock ? [lock] : [],
      isComplete: isComplete(nodes),
      ...verdictsOn(nodes),
    };
    view = withLastKnown(polled, view, () => ({ states: nodes, readings }));
    events.add(view);
  }
  const shown = view.locks.map(
    ({ owner, state, lastSeenMs }) => `${owner} ${lastSeenMs === undefined ? state : `old ${lastSeenMs}`}`,
  );
  return {
    view,
    shown: shown.join(),
    former: events.lists.locks.map(({ text }) => /by (\w)/.exec(text)?.[1]).join(),
  };
}

test.each([
  ["aaa aaa ??? ??? ??? ???", "a old 1000", ""],
  ["aaa ??? aaa", "a held", ""],
  ["aaa a?? aa?", "a held", ""],
  ["aaa a?? ???", "a old 1000", ""],
  ["aa- ??-", "a old 0", ""],
  ["aa- ??b", "a old 0", ""],
  ["aaa ??? ---", "", "a"],
  ["aaa ??? bb?", "b held", "a"],
  ["aaa --?", "", "a"],
  ["aaa a--", "a minority", "a"],
  ["a-- ???", "", ""],
  ["a ! !", "a old 0", ""],
  ["a ! ! !", "", "a"],
])("after the polls %s, the view has '%s' and the former holders are '%s'", (polls, shown, former) => {
  expect(after(...polls.split(" "))).toMatchObject({ shown, former });
});

test("top and the metrics mark the last known locks as old, and claim no number if they know none", () => {
  const plain = new Proxy({}, { get: () => (text: string) => text }) as never;
  const screen = (view: FleetView) => frame({ ...INITIAL_STATE, view }, 120, 24, plain).join("\n");
  const { view } = after("aaa", "aaa", "???", "???");
  expect(screen(view)).toMatch(
    /1 lock last known[^]*OLD DATA from 00:00:01 UTC[^]*k +a .*unknown.*old: last seen/,
  );
  for (const sample of ['locks{state="unknown"} 1', "stale_seconds 2", "complete 0"])
    expect(renderMetrics(view)).toContain(`\nholdfast_fleet_${sample}\n`);
  const { view: never } = after("???");
  expect(screen(never)).toContain("locks unknown");
  expect(screen(never)).not.toMatch(/0 locks|no locks|0 waiting/);
  expect(renderMetrics(never)).not.toMatch(/^holdfast_fleet_(locks|waiting)/m);
});
