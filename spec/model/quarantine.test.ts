/** C3 and C8 on a lone server that has just lost its data, for every order of a few jumps, pauses and readings by two clients. */
import { expect, test } from "vitest";

import { Reckoning } from "../../src/clock/reckoning.ts";
import { TableWatch } from "../../src/single/table-watch.ts";
import { sequencesOf } from "./sequences.ts";

const TERMS = {
  servers: 1,
  clockWindowMs: 0,
  driftFactor: 0.085,
  horizonMs: 10_000,
  isGuarded: true,
  hasForeignClients: false,
};
const EPOCH_MS = 1.8e12;

type Event = { pauseMs?: number; jumpMs?: number; reader?: number };
const READINGS = [{ reader: 0 }, { reader: 1 }];

class Site {
  /** Since the loss. The clients' monotonic clocks are right, and their wall clocks share the server's jumps. */
  now = 0;
  aheadMs = 0;
  dateUs: number | undefined;
  readonly clients = READINGS.map(() => {
    const reckoning = new Reckoning(TERMS);
    reckoning.observe(this.timeUs, 0, 0);
    const clock = {
      now: () => this.now,
      steadyNow: () => this.now,
      coarseNow: () => this.now + this.aheadMs,
    };
    return { reckoning, table: new TableWatch(TERMS, reckoning, clock, () => TERMS.horizonMs) };
  });

  get timeUs(): number {
    return 1_000 * (EPOCH_MS + this.now + this.aheadMs);
  }

  /** Whether the server would grant a new lock, and any client count that. */
  get locks(): boolean {
    const isOver = this.timeUs >= (this.dateUs ?? Infinity) + 1_000 * TERMS.horizonMs;
    return isOver && this.clients.some(({ table }) => table.incarnation?.isOld === true);
  }

  /** A reading is that of `Admission` and `Upkeep`: it follows a jump, and then dates the incarnation or lowers its date. */
  happen({ pauseMs = 0, jumpMs = 0, reader = -1 }: Event): void {
    this.now += pauseMs;
    this.aheadMs += jumpMs;
    const { reckoning, table } = this.clients[reader] ?? {};
    if (reckoning === undefined || table === undefined) return;
    const see = (dateUs: number | undefined) =>
      table.see(`1|0|process|name|${(this.dateUs = dateUs) ?? ""}|data-loss||`, this.timeUs);
    reckoning.observe(this.timeUs, 0, this.now);
    see(this.dateUs);
    see(table.movedDateUs ?? this.dateUs);
    if (table.isYoung) see(Math.min(this.dateUs ?? Infinity, this.timeUs));
  }
}

test("no jump ahead ends the quarantine early", () => {
  const events = [
    ...READINGS,
    { pauseMs: 300 },
    { pauseMs: 4_900 },
    ...[400, 6_000, 3_600_000].map((jumpMs) => ({ jumpMs })),
  ];
  let ended = 0;
  for (const sequence of sequencesOf<Event>(events, 6)) {
    const site = new Site();
    for (const event of sequence) {
      site.happen(event);
      if (site.locks && site.now < TERMS.horizonMs) expect.fail(JSON.stringify(sequence));
    }
    ended += Number(site.locks);
  }
  expect(ended, "sequences in which it ends at all").toBeGreaterThan(0);
});

test("a step back after the quarantine delays no lock", () => {
  const events = [...READINGS, { pauseMs: 300 }, ...[-400, -3_600_000, 6_000].map((jumpMs) => ({ jumpMs }))];
  for (const sequence of sequencesOf<Event>(events, 5)) {
    const site = new Site();
    for (const event of [
      { reader: 0 },
      { pauseMs: TERMS.horizonMs },
      { reader: 0 },
      ...sequence,
      { reader: 0 },
    ])
      site.happen(event);
    if (!site.locks) expect.fail(JSON.stringify(sequence));
  }
});
