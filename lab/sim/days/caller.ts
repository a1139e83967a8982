/** A process of an ordinary day. It makes calls in every form, and records what each was told. */
import { AcquireTimeoutError, type Lease, type Locker } from "../../../src/index.ts";
import { type AnsweredCall, REDLOCK } from "../../history/answers.ts";
import type { SimProcess } from "../process.ts";
import { semaphoreOf } from "../semaphores.ts";
import type { HostOptions } from "../simulation.ts";
import type { Site } from "./day.ts";
import { PlainRedlock } from "./plain-redlock.ts";

/** A hash slot that the simulated cluster serves. */
const TAG = "{red}";
const CONTROL_PREFIX: string = `${TAG}control:`;
const PERMITS = 2;

type Held = Pick<Lease, "holder" | "signal" | "release">;

interface Means {
  readonly locker: Locker;
  readonly redlock: PlainRedlock;
  readonly keys: readonly string[];
  /** The first of `keys`. */
  readonly key: string;
  /** Records the lease, and holds it. */
  readonly work: (lease?: Held) => Promise<void>;
}

async function workAndRelease(lease: Held | undefined, { work }: Means): Promise<void> {
  if (lease === undefined) return;
  await work(lease);
  await lease.release();
}

export type Form =
  | "tryAcquire"
  | "attempt"
  | "acquire, waitMs 0"
  | "using, waitMs 0"
  | "oncePer"
  | "semaphore.tryAcquire"
  | "using"
  | "using, notify false"
  | "whenFree"
  | "inspect"
  | typeof REDLOCK;

/** A form that neither works nor returns an answer was told "held". */
const FORMS: Readonly<Record<Form, (means: Means) => Promise<AnsweredCall["answer"] | void>>> = {
  tryAcquire: async (means) => workAndRelease(await means.locker.tryAcquire(means.keys), means),
  attempt: async (means) => {
    const attempt = await means.locker.attempt(means.keys);
    if (attempt.outcome === "unknown") throw attempt.error;
    if (attempt.outcome === "acquired") await workAndRelease(attempt.lease, means);
  },
  "acquire, waitMs 0": async (means) =>
    workAndRelease(await means.locker.acquire(means.keys, { waitMs: 0 }), means),
  "using, waitMs 0": ({ locker, keys, work }) => locker.using(keys, { waitMs: 0 }, work),
  oncePer: async ({ locker, key, work }) => {
    await locker.oncePer("minute", key, work);
  },
  "semaphore.tryAcquire": async (means) =>
    workAndRelease(await semaphoreOf(means.locker, means.key, PERMITS).tryAcquire(), means),
  using: ({ locker, keys, work }) => locker.using(keys, work),
  "using, notify false": ({ locker, keys, work }) => locker.using(keys, work),
  whenFree: async ({ locker, key }) => ((await locker.whenFree(key, { waitMs: 0 })) ? "free" : "held"),
  inspect: async ({ locker, key }) => (await locker.inspect(key)).state,
  [REDLOCK]: ({ redlock, key, work }) => redlock.tryUsing(key, work),
};

/** `holder` and `isLost` describe its lease. */
export type RecordedCall = { -readonly [Field in keyof AnsweredCall]: AnsweredCall[Field] } & {
  readonly isControl: boolean;
  holder?: string | undefined;
  isLost?: boolean;
};

export class Caller {
  readonly process: SimProcess;
  readonly locker: Locker;
  readonly calls: RecordedCall[] = [];
  readonly #site: Site;
  readonly #redlock: PlainRedlock;

  constructor(site: Site, name: string, zone: number, options?: HostOptions) {
    const { process, locker } = site.start(name, zone, options);
    this.process = process;
    this.locker = locker;
    this.#site = site;
    this.#redlock = new PlainRedlock(process, site.serversOf(TAG), site.simulation.network);
  }

  /** Never rejects. An error after the grant, such as a lost lease, leaves the answer as it is. */
  async call(form: Form, keys: readonly string[], holdMs: number, isControl = false): Promise<void> {
    const { process, locker } = this;
    const { prng } = this.#site;
    const call = this.#record(form, keys, isControl);
    const work = async (lease?: Held): Promise<void> => {
      Object.assign(call, {
        answer: "granted",
        ended: process.localNow,
        heldUntil: Infinity,
        error: undefined,
      });
      call.holder = lease?.holder;
      const lose = () => Object.assign(call, { isLost: true, heldUntil: process.localNow });
      lease?.signal.addEventListener("abort", lose);
      await process.sleep(holdMs);
      lease?.signal.removeEventListener("abort", lose);
      // The lock of `oncePer` outlasts all other calls for its key.
      if (form !== "oncePer" && call.isLost !== true) call.heldUntil = process.localNow;
    };
    const tell = (answer: AnsweredCall["answer"], error?: string): void => {
      if (call.answer !== "granted") Object.assign(call, { answer, ended: process.localNow, error });
    };
    if (this.#site.has("clients pause") && prng.chance(0.1))
      process.after(prng.between(0, 1 + 2 * this.#site.day.zonesMs), () =>
        process.stop(prng.between(20, 600)),
      );
    const nodeKeys = keys.map((key) => (isControl ? CONTROL_PREFIX : TAG) + key);
    await FORMS[form]({ locker, redlock: this.#redlock, keys: nodeKeys, key: nodeKeys[0] ?? "", work }).then(
      (answer) => tell(answer ?? "held"),
      (error: unknown) => tell(error instanceof AcquireTimeoutError ? "held" : "failed", String(error)),
    );
  }

  #record(form: Form, keys: readonly string[], isControl: boolean): RecordedCall {
    const { name: client, localNow: began } = this.process;
    const terms = { permits: form === "semaphore.tryAcquire" ? PERMITS : 1, queues: form === "using" };
    const unanswered = { ended: Infinity, answer: "failed", error: "it never settled" } as const;
    const call = { client, form, keys, isControl, began, ...terms, ...unanswered };
    this.calls.push(call);
    return call;
  }
}
