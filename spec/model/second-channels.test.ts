/** M6: Valkey's counters after up to two of each event. The second connections of dual-channel syncs never hide a replica that has left. */
import { expect, test } from "vitest";

import * as production from "../../src/mandate/refused-probes.ts";
import { weakened } from "./weakened.ts";

interface Event {
  readonly counts: readonly ("psync" | "failed" | "sync" | "full" | "partial")[];
  /** Its connections that are still open. */
  readonly open?: readonly string[];
  readonly hasLeft?: true;
}

const ONLINE = "state=online,type=replica";
const SECOND = "state=wait_bgsave,type=rdb-channel";
const PLAIN = ["psync", "full"] as const;
const DUAL = ["psync", "sync", "full", "psync", "partial"] as const;

const EVENTS: Readonly<Record<string, Event>> = {
  replica: { counts: PLAIN, open: [ONLINE] },
  "replica that left": { counts: PLAIN, hasLeft: true },
  "dual replica": { counts: DUAL, open: [ONLINE] },
  "dual replica that left": { counts: DUAL, hasLeft: true },
  "dual sync offered": { counts: ["psync"] },
  "dual sync begun": { counts: ["psync", "sync", "full"], open: [SECOND] },
  "dual sync half done": { counts: DUAL, open: [SECOND, "state=bg_transfer,type=main-channel"] },
  "refused sync": { counts: ["psync", "failed"] },
  backup: { counts: ["sync", "full"] },
};

const HISTORIES = Object.values(EVENTS).reduce<Event[][]>(
  (all, event) => all.flatMap((history) => [history, [...history, event], [...history, event, event]]),
  [[]],
);

function seemsComplete({ secondChannelsIn }: typeof production, history: readonly Event[]): boolean {
  const count = (name: string) =>
    history.flatMap(({ counts }) => counts).filter((each) => each === name).length;
  const open = history.flatMap((event) => event.open ?? []);
  const info = [
    `sync_full:${count("full")}`,
    `sync_partial_ok:${count("partial")}`,
    `connected_slaves:${open.length}`,
    ...open.map((state, index) => `slave${index}:${state}`),
    `cmdstat_psync:calls=${count("psync")},failed_calls=${count("failed")}`,
    `cmdstat_sync:calls=${count("sync")},failed_calls=0`,
  ].join("\r\n");
  return count("full") + count("partial") - open.length === secondChannelsIn(info);
}

const hiddenDeparture = (module: typeof production) =>
  HISTORIES.find((history) => history.some(({ hasLeft }) => hasLeft) && seemsComplete(module, history));

test("M6: no departure is taken for a second connection", () => {
  expect(hiddenDeparture(production)).toBeUndefined();
  expect(seemsComplete(production, [{ counts: DUAL, open: [ONLINE] }])).toBe(true);
});

test("M6: one would be if an offered sync counted", async () => {
  expect(
    hiddenDeparture(
      await weakened("mandate/refused-probes.ts", 'Math.min(callsOf("sync"), uncounted)', "uncounted"),
    ),
  ).toBeDefined();
});
