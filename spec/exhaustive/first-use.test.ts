/** G4: the production `first-use` on three simulated servers, in every combination of their states and of the stored wait. */
import { expect, test } from "vitest";

import { Simulation } from "../../lab/sim/index.ts";
import { MARKER_KEY } from "../../src/node/key-names.ts";
import { parseMarker } from "../../src/node/marker-text.ts";
import { storeWaits } from "../../test/scripted/support/stored-waits.ts";

const STATES = ["new", "used", "dead", "hung"] as const;
type State = (typeof STATES)[number];

const FLEETS = STATES.flatMap((a) => STATES.flatMap((b) => STATES.map((c) => [a, b, c])));

/** How many servers a new process has declared, and how many it has left without a marker although it reaches them. */
async function outcomeOf(states: readonly State[], stored: string | undefined) {
  const simulation = new Simulation({ seed: "first-use", nodes: 3 });
  simulation.network.weather = { delayMsMin: 1, delayMsMax: 1, stormChance: 0, stormMs: 0 };
  const { servers } = simulation;
  const earlier = simulation.start("earlier");
  await simulation.pass(20);
  earlier.crash();
  for (const [index, server] of servers.entries()) {
    storeWaits(server).value = stored;
    if (states[index] !== "used") server.flush();
    if (states[index] === "dead") server.kill();
    if (states[index] === "hung") server.pause();
  }
  simulation.start("job", { restartGuard: "first-use" });
  await simulation.pass(20);
  const markers = servers
    .filter(({ state }) => state === "up")
    .map((server) => parseMarker((server.execute("MGET", [MARKER_KEY]) as { value: unknown[] }).value[0]));
  return {
    declared: markers.filter((marker) => marker?.declared !== undefined).length,
    blank: markers.filter((marker) => marker === undefined).length,
  };
}

test.each([
  ["absent", undefined, false],
  ["no time", "text", false],
  ["long past", "1", true],
  ["far ahead", String(Number.MAX_SAFE_INTEGER), true],
])(
  "G4: if the stored wait is %s, first-use declares only a fleet that it has read as all new",
  async (_, stored, isOver) => {
    for (const states of FLEETS) {
      const count = (wanted: State) => states.filter((state) => state === wanted).length;
      const [fresh, used] = [count("new"), count("used")];
      const admits = fresh === 3 || (fresh + used >= 2 && (used > 0 || isOver));
      expect(await outcomeOf(states, stored), states.join()).toEqual({
        declared: fresh === 3 ? 3 : 0,
        blank: admits ? 0 : fresh,
      });
    }
  },
);
