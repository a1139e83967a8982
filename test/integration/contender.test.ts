/** What an adapter claims when it is killed or replies late. Pauses are in unit/lab/chaos/verdict.test.ts. */
import { afterEach, expect, test } from "vitest";

import { monotonicMs } from "../../lab/chaos/machine/monotonic.ts";
import { AdapterProcess } from "../../lab/chaos/adapters/adapter-process.ts";
import { Contender } from "../../lab/chaos/adapters/contender.ts";
import { ClientHistory } from "../../lab/chaos/client/client-history.ts";
import { type HistoryEvent, leasesOf } from "../../lab/history/history.ts";

/** Grants every lock at once, but never replies to a request with a TTL of 1 ms. */
const ADAPTER = `
require("node:readline").createInterface({ input: process.stdin }).on("line", (line) => {
  const request = JSON.parse(line);
  const hello = request.do === "hello" ? { name: "generous", version: "1", can: ["keep"] } : {};
  if (request.ttlMs === 1) return;
  console.log(JSON.stringify({ id: request.id, at: performance.now(), ok: true, ...hello }));
});`;
const FOR_EVER = { ttlMs: 1_000, keep: true, waitMs: 60_000 };

let contender: Contender;
afterEach(() => contender.kill());

async function started(): Promise<HistoryEvent[]> {
  const history: HistoryEvent[] = [];
  const own = new ClientHistory({
    client: "c1",
    life: 1,
    now: monotonicMs,
    record: (event) => history.push(event),
  });
  contender = new Contender(new AdapterProcess([process.execPath, "-e", ADAPTER]), own, "key");
  await contender.start({ servers: [] });
  return history;
}

test("killing an adapter process ends its recorded lease and its pending call", async () => {
  const history = await started();
  await contender.acquire(FOR_EVER);
  const waiting = contender.acquire({ ...FOR_EVER, ttlMs: 1 });
  await contender.kill();
  expect(await waiting).toBeUndefined();
  expect(leasesOf(history).at(-1)?.endedAt).toBeLessThanOrEqual(monotonicMs());
});

test("records no lease for a grant that arrives after the caller gave up", async () => {
  const history = await started();
  contender.adapter.pause();
  expect(await contender.acquire({ ...FOR_EVER, patienceMs: 1 })).toBeUndefined();
  contender.adapter.resume();
  await contender.ask({ do: "clock" });
  expect(leasesOf(history)).toEqual([]);
});
