/** The course of a trial: warms the lock up, plays the script, and adds its measurements to the result. */
import { lengthOf, longestFirst } from "../../history/spans.ts";
import type { Doubt } from "../judge/doubt.ts";
import { delayOf, describeStall, isDistorted, unplannedStalls } from "../judge/interference.ts";
import { measuredSpanOf } from "../report/spans.ts";
import type { Measurements, PlayedScenario } from "../results/result.ts";
import type { Course, Interruption } from "../run/course.ts";
import { NotRun } from "../run/world.ts";
import type { Contestant } from "./contestant.ts";
import type { Site } from "./site.ts";
import { countUpdates } from "./updates.ts";

/** Why a lock with these abilities cannot take part. */
type ObstacleTo = (can: Contestant["can"]) => string | undefined;

export class ScriptCourse implements Course {
  readonly #site: Site;
  readonly #obstacleTo: ObstacleTo;
  #startedAt: number;
  #measured: Measurements = {};

  constructor(site: Site, obstacleTo: ObstacleTo) {
    this.#site = site;
    this.#obstacleTo = obstacleTo;
    this.#startedAt = site.now();
  }

  async play(): Promise<void> {
    const site = this.#site;
    const { script } = site.trial;
    await this.#warmUp();
    this.#startedAt = site.now();
    // A primary and its replica are no quorum.
    if (script.failover === undefined && script.isUnwatched !== true) site.watch().catch(() => {});
    const updates = script.mistake === undefined ? undefined : countUpdates(site);
    const figures = (await script.play(site)) ?? {};
    this.#measured = { ...(await updates?.()), ...figures };
    if (site.chances.some(({ from, to }) => to <= from))
      throw new NotRun("its lock expires before the fault can be placed");
  }

  observed({ timeout, obstacle }: Interruption): ReturnType<Course["observed"]> {
    const { world, trial } = this.#site;
    const startedAt = this.#startedAt;
    const promises = trial.expect.breaks === undefined ? (["S1", "S2", "S3"] as const) : [];
    world.journal.add({ at: startedAt, type: "promised", promises });
    return {
      seed: trial.seed,
      startedAt,
      promises,
      waits: timeout === undefined ? [] : [timeout],
      mistake: trial.script.mistake,
      doubt: obstacle ?? this.#whyNotExposed(),
    };
  }

  completed(result: PlayedScenario, { timeout, defect, obstacle }: Interruption): PlayedScenario {
    const site = this.#site;
    const presence = [true, false].flatMap((isMajority) =>
      site
        .whenServers((holders) => holders.length > 0 && (site.holder(holders) !== undefined) === isMajority)
        .map((span) => ({ ...span, isMajority })),
    );
    const failure = timeout ?? defect ?? obstacle;
    const measured = failure === undefined ? this.#measured : { outcome: `failed: ${failure}` };
    const overlap = site.clients.length > 1 && { "overlap ms": result.figures.overlapMs };
    const lost = site.trial.script.needs?.includes("keep") && { "lost leases": result.figures.losses };
    const version = site.world.handles[0]?.contender?.hello?.version;
    const loaded = { ...result, ...(site.calls.length > 0 && { calls: site.calls }) };
    return {
      ...loaded,
      ...this.#stalledIn(loaded),
      version,
      presence,
      measured: { ...overlap, ...lost, ...measured },
    };
  }

  #stalledIn(result: PlayedScenario): Pick<PlayedScenario, "isStalled"> {
    const stalls = unplannedStalls({ ...result, stalls: this.#site.world.stalls });
    return this.#site.wasSaturated || isDistorted(measuredSpanOf(result), stalls) ? { isStalled: true } : {};
  }

  /** Connections, scripts and compiled code are ready before anything is measured. */
  async #warmUp(): Promise<void> {
    const site = this.#site;
    const { script, contestant, urls } = site.trial;
    await site.open();
    const obstacle = this.#obstacleTo(contestant.can ?? site.client(1).hello?.can);
    if (obstacle !== undefined) throw new NotRun(obstacle);
    const rounds = script.isTimed === true && contestant.ttlMs === undefined ? 10 : 1;
    for (const client of site.clients)
      for (let round = 1; round <= rounds; round++) {
        await site.hold(client, script.needs?.includes("keep"));
        if (client === 1 && round === 1) await site.inspector.learn(urls === undefined);
        await site.release(client);
      }
  }

  /** A run passes only if the lock had the chance to fail. */
  #whyNotExposed(): Doubt | undefined {
    const { world, chances } = this.#site;
    const history = world.journal.history();
    const stalls = unplannedStalls({ history, startedAt: this.#startedAt, stalls: world.stalls });
    const [longest] = longestFirst(stalls);
    const isMissed = chances.some((chance) => delayOf(chance.client, chance, stalls) >= lengthOf(chance));
    return isMissed && longest !== undefined ? describeStall(longest) : undefined;
  }
}
