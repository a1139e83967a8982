/** Today's clients take over a server on which a release has left its data. */
import { readFileSync } from "node:fs";

import { Redis } from "ioredis";
import { describe, expect, test } from "vitest";

import { readRecord } from "../../src/fleet/lists/list-record.ts";
import { createLocker } from "../../src/index.ts";
import { markerText, parseMarker } from "../../src/node/marker-text.ts";
import { decodeEntry } from "../../src/node/wire/upkeep-codec.ts";
import { mandateText, parseMandate } from "../../src/redis/mandate/record.ts";
import { runCli } from "../harness/cli.ts";
import { type Mode, MODES, optionsFor, readKeys, restore, type Sample, startServer } from "./sample.ts";
import { pathOf, VERSIONS } from "./versions.ts";

const MARKER = /^holdfast:node(?::\{\d+\})?$/;
const MANDATE = /^holdfast:node:\{mandate\}/;
/** Far shorter than a new quarantine. */
const PATIENT = { waitMs: 30_000 };

const sampleOf = (version: string, mode: Mode) =>
  JSON.parse(readFileSync(pathOf(version, `${mode}.json`), "utf8")) as Sample;
const valuesOf = (keys: Sample["keys"], name: RegExp) =>
  Object.entries(keys).flatMap(([key, { value }]) => (name.test(key) ? value : []));

describe.concurrent.each(VERSIONS.flatMap((version) => MODES.map((mode) => [version, mode] as const)))(
  "the data of %s in %s mode",
  (version, mode) => {
    test("markers, mandate records and lists are read without loss", async () => {
      const { keys } = sampleOf(version, mode);
      const markers = valuesOf(keys, MARKER);
      expect(markers).not.toEqual([]);
      for (const text of markers) expect(markerText(parseMarker(text)!)).toBe(text);
      for (const text of valuesOf(keys, MANDATE)) expect(mandateText(parseMandate(text)!)).toBe(text);
      for (const text of valuesOf(keys, /\{lists\}$/)) {
        const { entries, notes } = await readRecord({ call: () => Promise.resolve([text]) });
        const values = text.split("\n").map((line): unknown => JSON.parse(line.split("\t")[1] ?? ""));
        expect([...notes.map(({ value }) => value), ...entries]).toEqual(values);
      }
      const listed = valuesOf(keys, /\{records\}$/).filter((member) => member.startsWith("{t}"));
      for (const key of listed.flatMap((entry) => decodeEntry(entry).keys))
        expect(Object.keys(keys)).toContain(`${key}:fence`);
    });

    test("a strict client keeps the incarnation, respects the locks, and adopts their tokens", async ({
      onTestFinished,
    }) => {
      await using server = await startServer(mode);
      const { keys, tokens, releasedFence } = await restore(sampleOf(version, mode), server);
      // A waiter counts only while it is subscribed.
      const waiter = new Redis(server.url);
      onTestFinished(() => waiter.disconnect());
      await waiter.subscribe(`holdfast:wake:${valuesOf(keys, /:line$/)[0]}`);
      const list = await runCli(["list", "--json", "--mode", mode, "--nodes", server.url]);
      expect((JSON.parse(list.out) as { locks: unknown }).locks).toContainEqual(
        expect.objectContaining({ key: "{t}:held", owner: "recorder", waiting: 1 }),
      );

      const events: string[] = [];
      waiter.disconnect();

      await using locker = createLocker({
        ...optionsFor(mode, server),
        observer: ({ type }) => events.push(type),
      });
      await locker.ready();
      expect((await locker.inspect("{t}:released")).largestFence).toBe(releasedFence);
      expect(await locker.using("{t}:released", PATIENT, ({ fence }) => fence)).toBeGreaterThan(
        releasedFence,
      );
      expect(await locker.semaphore("{t}:pool", { permits: 2 }).inspect()).toMatchObject({
        held: 1,
        free: 1,
      });
      await locker.using("{t}:read", { ...PATIENT, shared: true }, () => {});
      for (const token of Object.values(tokens)) {
        for (const key of token.keys) expect(await locker.attempt(key)).toMatchObject({ outcome: "held" });
        const lease = await locker.adopt(token);
        expect(lease).toMatchObject({ keys: token.keys, holder: token.holder, fence: token.fence });
        await lease.extend();
        expect(await lease.release()).toMatchObject({ outcome: "released" });
        expect(await locker.using(token.keys, PATIENT, ({ fence }) => fence)).toBeGreaterThan(token.fence);
      }

      expect(events).not.toContain("mixed-options");
      const lasting = (from: Sample["keys"]) => [
        ...valuesOf(from, MARKER).map((text) => parseMarker(text)?.incarnation),
        ...valuesOf(from, MANDATE),
      ];
      expect(lasting(await readKeys(server, Object.keys(keys)))).toEqual(lasting(keys));
    });
  },
);
