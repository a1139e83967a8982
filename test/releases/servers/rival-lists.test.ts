/** G17 with the last release's clients, which record their list of nodes but are never refused. */
import { expect, onTestFinished, test } from "vitest";

import { waitFor } from "../../../lab/chaos/machine/wait-for.ts";
import { LISTS_KEY } from "../../../src/redis/mandate/record.ts";
import { startFleet } from "../../harness/fleet.ts";
import { PATIENT } from "../../harness/patient.ts";
import type { Build } from "../release.ts";
import { BUILDS } from "./fleet.ts";

async function fleet() {
  const cluster = await startFleet(3);
  onTestFinished(() => cluster.stop());
  const start = (build: Build, size: number) => {
    const mode = size === 1 ? "single" : "quorum";
    const locker = BUILDS[build].createLocker({ mode, nodes: cluster.urls.slice(0, size), ...PATIENT });
    onTestFinished(() => locker.close({ withinMs: 0 }));
    return locker;
  };
  const entries = async () =>
    String(await cluster.nodes[0]?.cli("GET", LISTS_KEY)).split('"lastUs"').length - 1;
  const untilEntries = (count: number) =>
    waitFor(async () => (await entries()) === count, { what: `${count} lists are recorded` });
  return { start, untilEntries };
}

test("a released client's list refuses today's client", async () => {
  const { start, untilEntries } = await fleet();
  await start("released", 3).acquire("job");
  await untilEntries(1);
  await expect(start("today", 1).acquire("other", { waitMs: 0 })).rejects.toThrow("may not overlap");
  await start("today", 3).acquire("other");
});

test("a released client that comes later stops none of today's", async () => {
  const { start, untilEntries } = await fleet();
  await start("today", 3).acquire("job");
  await start("released", 1).acquire("other");
  await untilEntries(2);
  await start("today", 3).acquire("third", { waitMs: 0 });
});
