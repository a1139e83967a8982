/** The work of an ordinary day, and its verdict. */
import { type Answers, type Finding, judgeAnswers, REDLOCK } from "../../history/answers.ts";
import type { HostOptions, Simulation } from "../simulation.ts";
import { Caller, type Form } from "./caller.ts";
import { type Day, Site } from "./day.ts";

export interface DayRun extends Answers {
  readonly findings: readonly Finding[];
  /** Counted, but not judged. */
  readonly lostLeases: number;
}

/** The rounds take turns on these. With `true`, callers ask for two of three keys. */
const ROUNDS: readonly (readonly [form: Form, hasSeveralKeys?: true])[] = [
  ["tryAcquire"],
  ["acquire, waitMs 0"],
  ["oncePer"],
  ["using, waitMs 0"],
  ["attempt"],
  ["semaphore.tryAcquire"],
  ["using"],
  ["using", true],
  ["tryAcquire", true],
];
const ROUND_MS = 400;
/** A call that is still open this long after the day has hung. */
const OVERTIME_MS = 60_000;
/** The winner of a race learns of it within the first time, or within the second if a stall or a pause comes between. */
const GRACE_MS = { prompt: 500, delayed: 5_000 };

/** `prepare` may change how the servers treat the keys of the controls, which begin with `CONTROL_PREFIX`. */
export async function runDay(day: Day, prepare?: (simulation: Simulation) => void): Promise<DayRun> {
  const site = new Site(day);
  const { simulation } = site;
  const deletions = site.watchDeletions();
  prepare?.(simulation);
  await site.declareNew();
  const work = new Work(site);
  await simulation.run(Promise.race([work.run(), site.sleep(day.durationMs + OVERTIME_MS)]));

  const all = work.callers
    .flatMap(({ calls }) => calls)
    .map((call) => ({ ...call, goneAt: deletions.get(call.holder ?? "") ?? 0 }));
  const isPrompt = day.troubles.every((trouble) => trouble.startsWith("one server"));
  const answers = {
    calls: all.filter(({ isControl }) => !isControl),
    controls: all.filter(({ isControl }) => isControl),
    graceMs: isPrompt ? GRACE_MS.prompt : GRACE_MS.delayed,
  };
  const lostLeases = all.filter(({ isLost }) => isLost).length;
  return { ...answers, findings: judgeAnswers(answers), lostLeases };
}

class Work {
  readonly callers: Caller[] = [];
  readonly #site: Site;
  #until = Infinity;

  constructor(site: Site) {
    this.#site = site;
  }

  run(): Promise<unknown> {
    const { work } = this.#site.day;
    if (work === "rounds") return this.#rounds();
    if (work === "idle keys") return this.#idleKeys();
    if (work === "tryAcquire polls") return this.#poll("tryAcquire");
    if (work === "Redlock polls") return this.#poll(REDLOCK, { redlockClients: true });
    return this.#poll("using, notify false");
  }

  /** In each round, timers in two to four processes call for a free key. For one key, the control is a plain Redlock in each. */
  async #rounds(): Promise<unknown> {
    const site = this.#site;
    const { prng } = site;
    const running = [0, 1, 2, 3].map((zone) => this.#start(`p${zone + 1}`, zone));
    const calls: Promise<unknown>[] = [];
    await this.#begin();
    for (let round = 0; this.#isDay; round++) {
      const [form = "tryAcquire", hasSeveralKeys] = ROUNDS[round % ROUNDS.length] ?? [];
      const [spreadMs, first] = [prng.pick([0, 0, 1, 5, 30]), prng.int(0, 3)];
      const callOf = async (resident: Caller, zone: number): Promise<void> => {
        await resident.process.sleep(prng.between(0, spreadMs));
        const caller = site.has("new processes") ? this.#start(`p${zone + 1}.${round}`, zone) : resident;
        const keys = hasSeveralKeys
          ? [zone % 3, (zone + 1) % 3].map((part) => `r${round}.${part}`)
          : [`r${round}`];
        await Promise.all([
          caller.call(form, keys, 50),
          hasSeveralKeys ?? caller.call(REDLOCK, keys, 50, true),
        ]);
        if (caller !== resident) void caller.locker.close();
      };
      const count = prng.int(2, 4);
      running.forEach((caller, zone) => (zone + first) % 4 < count && calls.push(callOf(caller, zone)));
      await site.sleep(ROUND_MS);
    }
    return Promise.all(calls);
  }

  /** A call waits for `a`, `b` and `c` while a long job holds `b`. Two workers take turns on `a`, and another process asks about the rest. */
  async #idleKeys(): Promise<unknown> {
    const [job, waiter, asker] = [this.#start("job", 0), this.#start("waiter", 1), this.#start("asker", 2)];
    const workers = this.#startWorkers();
    void job.call("using", ["b"], this.#site.day.durationMs + OVERTIME_MS);
    await this.#begin();
    const { prng } = this.#site;
    const ask = () =>
      asker.call(prng.pick<Form>(["tryAcquire", "whenFree", "inspect"]), [prng.pick(["b", "c", "c"])], 0);
    return Promise.all([
      ...workers.map(([worker, isControl]) =>
        this.#repeat(worker, 30, () => worker.call("using", ["a"], 30, isControl)),
      ),
      this.#repeat(waiter, 0, () => waiter.call("using", ["a", "b", "c"], 0)),
      this.#repeat(asker, 100, ask),
    ]);
  }

  /** Two workers keep a key busy, and a third client polls it. */
  async #poll(form: Form, options?: HostOptions): Promise<unknown> {
    const workers = this.#startWorkers(options);
    const own = form === "using, notify false" ? { notify: false } : {};
    const pollers = [false, true].map(
      (isControl) => [this.#start(isControl ? "control-poller" : "poller", 1, own), isControl] as const,
    );
    await this.#begin();
    return Promise.all([
      ...workers.map(([worker, isControl]) =>
        this.#repeat(worker, 5, () => worker.call("using", ["a"], 50, isControl)),
      ),
      ...pollers.map(([poller, isControl]) =>
        this.#repeat(poller, 20, () => poller.call(form, ["a"], 1, isControl)),
      ),
    ]);
  }

  /** Two for the key and two for its control, outside the zone of a single server. */
  #startWorkers(options?: HostOptions): (readonly [worker: Caller, isControl: boolean])[] {
    return [false, true].flatMap((isControl) =>
      [1, 2].map(
        (zone) =>
          [this.#start(`${isControl ? "control" : "worker"}${zone}`, zone, options), isControl] as const,
      ),
    );
  }

  #start(name: string, zone: number, options?: HostOptions): Caller {
    const caller = new Caller(this.#site, name, zone, options);
    this.callers.push(caller);
    return caller;
  }

  /** The processes have a second to connect. */
  async #begin(): Promise<void> {
    const site = this.#site;
    await site.sleep(1_000);
    this.#until = site.simulation.clock.now() + site.day.durationMs;
    site.beginTroubles(this.#until);
  }

  get #isDay(): boolean {
    return this.#site.simulation.clock.now() < this.#until;
  }

  /** The pauses vary around `pauseMs`, so that no two loops stay in step. */
  async #repeat({ process }: Caller, pauseMs: number, call: () => Promise<void>): Promise<void> {
    while (this.#isDay) {
      await call();
      await process.sleep(1 + pauseMs * this.#site.prng.between(0.5, 1.5));
    }
  }
}
