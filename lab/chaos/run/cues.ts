/** Waits for the moments at which a scenario's faults happen. */
import type { HistoryEvent } from "../../history/history.ts";
import { GIVE_IT_WORK } from "../judge/no-lock.ts";
import { POLL_MS } from "./conduct.ts";
import { clientOf } from "./journal.ts";
import type { Cue } from "../definition/scenario.ts";
import { type EventCue, type Interception, Untested, type WireCue, type World } from "./world.ts";

/** Steps of the golden ratio spread any number of catches evenly over a hold. */
const GOLDEN = 0.618;
/** A long wait allows only one catch, so it aims at the middle of the work, between a read and a write. */
const FAILURE_SHARE = { from: 0.2, width: 0.5 };
/** Long enough for the calls of other copies to fail too. */
const FROZEN_MS = 700;

export class Cues {
  /** The client that was caught last. */
  holder: number | undefined;
  /** When that client froze. */
  frozenAt: number | undefined;
  /** Whether a cue never came because other clients always got the lock first. */
  isUnlucky = false;
  readonly #world: World;
  #share: number;

  /** `share`: how far into its hold the first holder is caught, from 0 to 1. */
  constructor(world: World, share: number) {
    this.#world = world;
    this.#share = share;
  }

  /** Counts events from journal position `place`. Resolves to the frozen holder or held message, to release after the fault. */
  async await(cue: Cue, place: number, ms: number): Promise<Pick<Interception, "release"> | undefined> {
    if ("holds" in cue) return this.#catchHolder(ms);
    if ("node" in cue) return this.#intercept(cue, ms);
    if ("primary" in cue) return this.#world.untilPrimary(cue.primary).then(() => undefined);
    const happening =
      cue.has === "every node" ? this.#awaitLockOnEveryNode(cue.client, ms) : this.#awaitEvent(cue, place);
    try {
      await this.#within(happening, ms, cue.client, `client ${cue.client} has ${cue.has}`);
    } catch (error) {
      const hasOthers = this.#world.journal.countSince(place, ({ type }) => type === "acquired") > 0;
      this.isUnlucky ||= cue.has === "acquired" && hasOthers;
      throw error;
    }
    return undefined;
  }

  /**
   * Until `work` has ended, freezes one client after another shortly after a failed call. Copies that took turns with the lock also fail in
   * turn, so their work without it would rarely overlap by itself.
   */
  async whileCatchingFailures(work: Promise<unknown>): Promise<void> {
    const ended = work.then(() => undefined);
    for (;;) {
      const trap = this.#world.catchHolder(
        FAILURE_SHARE.from + FAILURE_SHARE.width * this.#nextShare(),
        "failure",
      );
      const client = await Promise.race([trap.caught, ended]);
      if (client !== undefined) await this.#world.sleep(FROZEN_MS);
      trap.release();
      if (client === undefined) return;
      await this.#world.sleep(FROZEN_MS);
    }
  }

  #nextShare(): number {
    const share = this.#share;
    this.#share = (share + GOLDEN) % 1;
    return share;
  }

  async #catchHolder(ms: number): Promise<Pick<Interception, "release">> {
    const trap = this.#world.catchHolder(this.#nextShare(), "hold");
    const holder = await Promise.race([trap.caught, this.#world.sleep(ms)]);
    if (holder === undefined) {
      trap.release();
      throw new Untested(
        `it held no lock in the ${Math.round(ms / 1_000)} s in which a fault waited for one`,
        GIVE_IT_WORK,
      );
    }
    [this.holder, this.frozenAt] = [holder.client, holder.at];
    return trap;
  }

  async #awaitLockOnEveryNode(client: number, ms: number): Promise<void> {
    const end = this.#world.now() + ms;
    const isOwn = (holder: string | undefined) => holder !== undefined && clientOf(holder) === `c${client}`;
    while (this.#world.now() < end && !(await this.#world.holders()).every(isOwn))
      await this.#world.sleep(POLL_MS);
  }

  async #intercept(cue: WireCue, ms: number): Promise<Interception> {
    const interception = this.#world.intercept(cue);
    const happens =
      "hears" in cue
        ? `client ${cue.client} hears ${cue.hears} from node ${cue.node}`
        : `client ${cue.client} sends a request to ${cue.request} to node ${cue.node}`;
    try {
      await this.#within(interception.caught, ms, cue.client, happens);
    } catch (error) {
      interception.release();
      throw error;
    }
    return interception;
  }

  #awaitEvent({ client, has, times = 1 }: EventCue, place: number): Promise<void> {
    const { journal } = this.#world;
    const type = has === "asked" ? "acquiring" : has;
    const isIt = (event: HistoryEvent) =>
      event.type === type && "client" in event && event.client === `c${client}`;
    let count = journal.countSince(place, isIt);
    return new Promise((resolve) => {
      if (count >= times) return resolve();
      const stop = journal.listen((event) => {
        if (!isIt(event) || ++count < times) return;
        stop();
        resolve();
      });
    });
  }

  async #within(happening: Promise<void>, ms: number, client: number, what: string): Promise<void> {
    const late = this.#world.sleep(ms).then(() => "late");
    if ((await Promise.race([happening, late])) !== "late") return;
    throw new Error(
      `timed out after ${ms} ms waiting until ${what}${this.#world.lastErrors.get(`c${client}`) ?? ""}`,
    );
  }
}
