/** Programs of the last release and of today's code on the same servers: a rolling upgrade, and the stories of scenarios.ts. */
import { afterAll, beforeAll, describe, expect, test as base } from "vitest";

import type { HoldfastEvent, LockerOptions } from "../../../src/index.ts";
import { isWhole } from "../../harness/extent.ts";
import { keyFor, type TestServers } from "../../harness/fleet.ts";
import type { Build } from "../release.ts";
import { BUILDS, emptied, MODES, type Notices, noticesOf, optionsFor, ORDERS, serversOf } from "./fleet.ts";
import { Program } from "./program.ts";
import { SCENARIOS, type World } from "./scenarios.ts";
import { storiesOf, told } from "./upgrade.ts";

describe.concurrent.each(MODES.map((mode, index) => [mode.mode, mode, index] as const))(
  "both builds in %s mode",
  (_, mode, turn) => {
    let servers: TestServers;
    let notices: Notices;
    beforeAll(async () => {
      servers = await serversOf(mode);
      notices = await noticesOf(servers);
    });
    afterAll(async () => {
      notices.stop();
      await servers.stop();
    });
    const test = base
      /** All clients have the same options, so any `mixed-options` event is false. */
      .extend("mixed", (): HoldfastEvent[] => [])
      .extend("start", ({ mixed }, { onCleanup }) => {
        const ends: (() => Promise<void>)[] = [];
        onCleanup(async () => {
          await Promise.all(ends.map((end) => end()));
        });
        const observer = (event: HoldfastEvent) => {
          if (event.type === "mixed-options") mixed.push(event);
        };
        return (build: Build, more?: Partial<LockerOptions>) => {
          const { createLocker } = BUILDS[build];
          const locker = createLocker(optionsFor(mode, servers, { observer, ...more }));
          ends.push(() => locker.close({ withinMs: 0 }));
          return locker;
        };
      });

    test(
      "locks keep working through a rolling upgrade and a rollback",
      { concurrent: false },
      async ({ start, mixed }) => {
        for (const story of storiesOf(mode)) {
          await emptied(servers);
          await told(story, (build) => start(build, { restartGuard: story.restartGuard }), notices.heard);
        }
        expect(mixed).toEqual([]);
      },
    );

    /** `npm test` runs each scenario once in each mode, and alternates the build that goes first. */
    const tests = Object.entries(SCENARIOS).flatMap(([name, tell], index) =>
      ORDERS.filter((_order, first) => isWhole || (index + turn) % ORDERS.length === first).map(
        (order) => [...order, name, tell] as const,
      ),
    );
    test.for(tests)(
      "clients of the '%s' and '%s' builds %s",
      async ([first, second, name, tell], { start, mixed, onTestFinished }) => {
        const buildOf = (which: "one" | "other") => (which === "one" ? first : second);
        const key = keyFor(mode.mode, `${first} ${name}`);
        const options = () => optionsFor(mode, servers);
        const world: Omit<World, "one" | "other"> = {
          mode,
          servers,
          key,
          buildOf,
          options,
          async start(which, more) {
            const locker = start(buildOf(which), more);
            await locker.ready();
            return locker;
          },
          run(which, code) {
            const program = new Program(buildOf(which), options(), key, code);
            onTestFinished(() => program.kill());
            return program;
          },
        };
        await tell({ ...world, one: await world.start("one"), other: await world.start("other") });
        expect(mixed).toEqual([]);
      },
    );
  },
);
