/**
 * G4: the production `init` on three simulated servers, through every fate of the first three declarations to one of them. Once a
 * declaration has run, the node may have voted, so no later one may declare another incarnation.
 */
import { expect, test } from "vitest";

import { Simulation } from "../../lab/sim/index.ts";
import { MARKER_KEY } from "../../src/node/key-names.ts";
import { parseMarker } from "../../src/node/marker-text.ts";

const FATES = ["prompt", "late", "lost request", "lost reply"] as const;
type Fate = (typeof FATES)[number];

interface Case {
  /** Whether the node has a marker when `init` begins. */
  readonly isAdmitted: boolean;
  readonly fates: readonly Fate[];
  /** 0: as the first declaration arrives, 1: just after it, 2: as the second arrives, and so on. */
  readonly flushAt?: number;
}

const SEQUENCES = FATES.flatMap((a) => FATES.flatMap((b) => FATES.map((c) => [a, b, c])));

/** The incarnations of the node that one call of `init` has declared. */
async function declaredIn({ isAdmitted, fates, flushAt }: Case): Promise<Set<string>> {
  const simulation = new Simulation({ seed: "declarations", nodes: 3 });
  simulation.network.weather = { delayMsMin: 1, delayMsMax: 1, stormChance: 0, stormMs: 0 };
  const server = simulation.server("n3");
  const execute = server.execute.bind(server);
  const late: typeof execute = (command, args) => {
    server.stepClock(500);
    const reply = execute(command, args);
    server.stepClock(-500);
    return reply;
  };
  const declared = new Set<string>();
  let count = 0;
  server.execute = (command, args) => {
    const isDelayed = !isAdmitted && count === 0 && command.startsWith("EVAL");
    if (!args.includes("init")) return (isDelayed ? late : execute)(command, args);
    const [fate = "prompt", arrival] = [fates[count], 2 * count++];
    if (flushAt === arrival) server.flush();
    if (fate.startsWith("lost")) server.resetConnections();
    const reply =
      fate === "lost request" ? { value: null } : (fate === "late" ? late : execute)(command, args);
    const marker = parseMarker((execute("MGET", [MARKER_KEY]) as { value: unknown[] }).value[0]);
    if (marker?.declared === "init") declared.add(marker.incarnation);
    if (flushAt === arrival + 1) server.flush();
    return reply;
  };
  const { locker } = simulation.start("operator", { ttlMs: 60_000 });
  await simulation.pass(100);
  expect(locker.nodes()[2]?.state).toBe(isAdmitted ? "quarantined" : "unadmitted");
  await simulation.run(locker.init(), 30_000);
  await simulation.run(locker.close());
  return declared;
}

test.each([true, false])(
  "G4: init declares no second incarnation (admitted before: %s)",
  async (isAdmitted) => {
    for (const fates of SEQUENCES)
      for (let flushAt = 0; flushAt < 2 * fates.length; flushAt++) {
        const { size } = await declaredIn({ isAdmitted, fates, flushAt });
        expect(size, `${fates.join()}; flush at ${flushAt}`).toBeLessThanOrEqual(1);
      }
  },
);

test("G4: a repeat declares no incarnation but the one that was admitted before", async () => {
  const isFailure = (fate: Fate) => fate === "late" || fate === "lost request";
  for (const fates of SEQUENCES.filter((each) => each.every(isFailure)))
    for (let flushAt = 0; flushAt <= 2 * fates.length; flushAt++) {
      const { size } = await declaredIn({ isAdmitted: true, fates, flushAt });
      expect(size, `${fates.join()}; flush at ${flushAt}`).toBe(0);
    }
});

test.each([true, false])(
  "G4: without a flush, init declares the node (admitted before: %s)",
  async (isAdmitted) => {
    for (const fates of SEQUENCES) {
      // To the client, this is the same as a lost reply and a flush.
      const mustGiveUp = !isAdmitted && fates[0] === "lost request";
      expect((await declaredIn({ isAdmitted, fates })).size, fates.join()).toBe(mustGiveUp ? 0 : 1);
    }
  },
);
