/** Today's clients take over a server on which a release has left its data. They are judged by their public calls. */
import { describe, expect, test } from "vitest";

import { createLocker, type HoldfastEvent } from "../../src/index.ts";
import { initialize } from "../harness/fleet.ts";
import {
  LOCK_MS,
  type Mode,
  MODES,
  optionsFor,
  readKeys,
  restore,
  type Sample,
  startServer,
} from "./sample.ts";
import { MANDATE, MARKER, sampleOf, valuesOf, VERSIONS } from "./versions.ts";

const HOUR_MS = 3_600_000;
/** A daily job's period ends a tenth early (O2). */
const PERIOD_HOURS = 21.6;
/** Outlasts a quarantine, but no stored lock. */
const PATIENT = { waitMs: 120_000 };

const SAMPLES = VERSIONS.flatMap((version) =>
  MODES.map((mode) => [version, mode, sampleOf(version, mode)] as const),
);

/** A new server with the sample, and a client that is ready on it. A guard takes seconds to begin a cluster's slots, so few tests have one. */
async function takenOver(mode: Mode, recorded: Sample, agoMs = 0, isGuarded = mode !== "cluster") {
  await using stack = new AsyncDisposableStack();
  const server = stack.use(await startServer(mode));
  const sample = await restore(recorded, server, agoMs);
  const events: HoldfastEvent[] = [];
  const locker = stack.use(
    createLocker({
      ...optionsFor(mode, server),
      restartGuard: isGuarded ? "strict" : "trust",
      observer: (event) => events.push(event),
    }),
  );
  // A table begins with a quarantine, which ../releases/simulated/restarts.test.ts measures.
  await (isGuarded ? initialize(locker, { force: true }) : locker.ready({ timeoutMs: PATIENT.waitMs }));
  events.length = 0;
  const nextFence = (keys: string | readonly string[]) => locker.using(keys, PATIENT, ({ fence }) => fence);
  return Object.assign(stack.move(), { server, sample, events, locker, nextFence });
}

describe.concurrent.each(SAMPLES)("the data of %s in %s mode", (_, mode, recorded) => {
  test("locks, readers and permits are respected, and their tokens adopted", async () => {
    await using world = await takenOver(mode, recorded, 0, true);
    const { locker, sample, nextFence } = world;
    expect(await locker.list()).toContainEqual(
      expect.objectContaining({ key: "{t}:held", owner: "recorder", fence: sample.tokens.held.fence }),
    );
    expect(await locker.list({ prefix: "{t}:read" })).toMatchObject([
      { holder: sample.tokens.reader.holder, shared: true },
    ]);
    expect(await locker.semaphore("{t}:pool", { permits: 2 }).inspect()).toMatchObject({ held: 1, free: 1 });
    await locker.using("{t}:read", { ...PATIENT, shared: true }, () => {});
    for (const token of Object.values(sample.tokens)) {
      for (const key of token.keys) expect(await locker.attempt(key)).toMatchObject({ outcome: "held" });
      const lease = await locker.adopt(token);
      expect(lease).toMatchObject({ keys: token.keys, holder: token.holder, fence: token.fence });
      await lease.extend();
      expect(await lease.release()).toMatchObject({ outcome: "released" });
      expect(await nextFence(token.keys)).toBeGreaterThan(token.fence);
    }
  });

  test("locks that nobody released have ended an hour later, though Redis still has their keys", async () => {
    await using world = await takenOver(mode, recorded, HOUR_MS);
    const { locker, sample, server, nextFence } = world;
    expect(await server.cli("GET", "{t}:held")).toBe(sample.tokens.held.holder);
    await expect(locker.adopt(sample.tokens.held)).rejects.toMatchObject({ code: "LEASE_LOST" });
    for (const { keys, fence } of Object.values(sample.tokens))
      expect(await nextFence(keys)).toBeGreaterThan(fence);
  });

  test("a key's next fence exceeds a stored one that is ahead of the server's clock", async () => {
    const aheadUs = recorded.place.seconds * 1_000_000 + 4_900_000;
    const text = JSON.stringify(recorded).replaceAll(String(recorded.releasedFence), String(aheadUs));
    await using world = await takenOver(mode, JSON.parse(text) as Sample);
    expect(await world.nextFence("{t}:released")).toBeGreaterThan(world.sample.releasedFence);
  });

  test("the release's incarnation continues, with its fences", async () => {
    await using world = await takenOver(mode, recorded);
    const { locker, server, events, nextFence } = world;
    const { keys, releasedFence } = world.sample;
    expect((await locker.inspect("{t}:released")).largestFence).toBeGreaterThanOrEqual(releasedFence);
    expect(await nextFence("{t}:released")).toBeGreaterThan(releasedFence);
    expect(events).not.toContainEqual(expect.objectContaining({ state: "quarantined" }));
    expect(events.map(({ type }) => type)).not.toContain("mixed-options");
    // A marker's third field names its incarnation.
    const lasting = (from: Sample["keys"]) => [
      ...valuesOf(from, MARKER).map((text) => text.split("|")[2]),
      ...valuesOf(from, MANDATE),
    ];
    expect(lasting(await readKeys(server, Object.keys(keys)))).toEqual(lasting(keys));
  });
});

describe.concurrent.each(SAMPLES.filter(([, , { crashed }]) => crashed))(
  "the crashed holder and the daily jobs of %s in %s mode",
  (_, mode, recorded) => {
    const hoursLeft = async ({ locker }: Awaited<ReturnType<typeof takenOver>>, key: string) =>
      ((await locker.inspect(key)).remainingMs ?? NaN) / HOUR_MS;

    test("a crashed holder's lock is held for its ttl, and no longer", async () => {
      await using soon = await takenOver(mode, recorded);
      expect(await soon.locker.attempt("{t}:crashed")).toMatchObject({ outcome: "held" });
      const listed = (await soon.locker.list()).find(({ key }) => key === "{t}:crashed");
      expect(listed).toMatchObject({ ...soon.sample.crashed, owner: "recorder", note: "invoice 17" });
      expect(listed?.remainingMs).toSatisfy((ms: number) => ms > LOCK_MS / 2 && ms <= LOCK_MS);

      await using later = await takenOver(mode, recorded, LOCK_MS + 60_000);
      expect(await later.nextFence("{t}:crashed")).toBeGreaterThan(later.sample.crashed?.fence ?? NaN);
    });

    test("a finished job is skipped until its period ends", async () => {
      await using world = await takenOver(mode, recorded, 21 * HOUR_MS);
      expect(await world.locker.oncePer("day", "{t}:finished", () => {})).toEqual({ ran: false });
      expect(await hoursLeft(world, "{t}:finished")).toBeCloseTo(PERIOD_HOURS - 21, 0);
    });

    test.each([
      ["a finished job runs late in its next period", "{t}:finished", 30, 24 + PERIOD_HOURS],
      ["a failed job is retried in its period", "{t}:failed", 7, PERIOD_HOURS],
    ])("%s, and keeps its schedule", async (_story, key, agoHours, endHours) => {
      await using world = await takenOver(mode, recorded, agoHours * HOUR_MS);
      expect(await world.locker.oncePer("day", key, () => 1)).toEqual({ ran: true, value: 1 });
      expect(await hoursLeft(world, key)).toBeCloseTo(endHours - agoHours, 0);
    });
  },
);

test.each([
  ["quorum", ["{mandate}", "{lists}", "{records}"]],
  ["cluster", ["{seal}", "{ledger}", "{records}", "{crowded}"]],
] as const)("the %s sample of 0.8.0 has a crashed lock, schedules and the keys %j", (mode, names) => {
  const { keys, crashed } = sampleOf("0.8.0", mode);
  expect(crashed).toBeDefined();
  for (const name of [...names, ":period:", ":shared-by", ":permit:", ":line"])
    expect(Object.keys(keys).join()).toContain(name);
});
