/** The faults that decide between the modes. Their lengths are fixed, so a run shows what another TTL would change. */
import type { Site } from "../compare/site.ts";
import type { Operation, Routine } from "../operations/load.ts";
import { behindSentinels, DOWN_AFTER_MS, independent } from "../operations/operations.ts";

type Course = Routine & Pick<Operation, "failover" | "start">;

export interface ModeFault extends Course {
  readonly name: string;
  readonly title: string;
  /** About how long `operate` takes. */
  readonly lastsMs: number;
  /** Its damage can show as late as a TTL after it began. */
  readonly endangersLease: boolean;
  /** Replaces the course for a lock on one server. */
  readonly onOneServer?: Course;
}

export const CALM = "calm";

const CALM_MS = 3_000;
/** As long as a supervisor takes to restart a process. */
const DOWN_MS = 3_000;
/** Longer than the default TTL. */
const HUNG_MS = 12_000;
const HICCUPS_MS = [200, 700, 1_500];
const BETWEEN_HICCUPS_MS = 1_000;
/** Longer than every hiccup. */
export const HICCUP_LIMIT_MS = 2_000;

export const MODE_FAULTS: readonly ModeFault[] = [
  {
    name: CALM,
    title: "Nothing fails.",
    ...independent(false),
    lastsMs: CALM_MS,
    endangersLease: false,
    operate: (site) => site.sleep(CALM_MS),
  },
  {
    name: "killed-server",
    title: `A server is killed mid-hold, and is back with its data ${DOWN_MS / 1_000} s later.`,
    ...independent(true),
    lastsMs: DOWN_MS,
    endangersLease: true,
    operate: (site) => kill(site, DOWN_MS, "restart"),
  },
  {
    name: "empty-restart",
    title: "A server restarts at once, without its data.",
    ...independent(false),
    lastsMs: 0,
    endangersLease: true,
    operate: (site) => site.inflict({ do: "restart empty", nodes: [1] }),
  },
  {
    name: "failover",
    title: `A server dies. After ${DOWN_AFTER_MS / 1_000} s, Sentinels promote its replica; in a quorum, an empty server replaces it.`,
    ...independent(false),
    lastsMs: DOWN_AFTER_MS,
    endangersLease: true,
    operate: (site) => kill(site, DOWN_AFTER_MS, "replace by another server"),
    onOneServer: {
      ...behindSentinels(),
      async operate(site) {
        await site.inflict({ do: "kill", nodes: [1] });
        await site.world.untilPrimary(2);
        site.mark("become the primary", "n2");
      },
    },
  },
  {
    name: "hung-server",
    title: `A server stops replying for ${HUNG_MS / 1_000} s, and nothing replaces it.`,
    ...independent(false),
    lastsMs: HUNG_MS,
    endangersLease: true,
    operate: (site) => pause(site, [1], HUNG_MS),
  },
  {
    name: "hiccups",
    title: `All servers stall together, for ${HICCUPS_MS.map((ms) => `${ms / 1_000} s`).join(", then ")}.`,
    ...independent(false),
    lastsMs: HICCUPS_MS.reduce((sum, ms) => sum + ms + BETWEEN_HICCUPS_MS, 0),
    endangersLease: false,
    async operate(site) {
      for (const ms of HICCUPS_MS) {
        await pause(site, site.nodes, ms);
        await site.sleep(BETWEEN_HICCUPS_MS);
      }
    },
  },
];

async function kill(site: Site, ms: number, repair: "restart" | "replace by another server"): Promise<void> {
  await site.inflict({ do: "kill", nodes: [1] });
  await site.sleep(ms);
  await site.inflict({ do: repair, nodes: [1] });
}

async function pause(site: Site, nodes: readonly number[], ms: number): Promise<void> {
  await site.inflict({ do: "pause", nodes });
  await site.sleep(ms);
  await site.inflict({ do: "resume", nodes });
}
