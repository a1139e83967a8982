/** Tests whether a waiter is notified when a test lock is released (Q3). */
import { machine } from "../locker/environment.ts";
import { noticeChannel } from "../node/key-names.ts";
import { type Trouble, troubleOf } from "../redis/trouble.ts";
import type { Cause } from "../support/cause.ts";
import type { ServerLink } from "./server-link.ts";
import { sleep } from "./time.ts";

/** A notice takes half a round trip. The rest allows for a busy host. */
const NOTICE_MS = 1_000;

export interface NoticeResult {
  readonly isHeard: boolean;
  readonly detail: string;
  readonly cause?: Cause;
}

export class NoticeTrial {
  readonly waiter: string = machine.entropy.unique();
  readonly #heard = new AbortController();
  #fault: Trouble | undefined;
  #isDue = false;

  /** The link can send nothing else afterwards. */
  static async subscribed(link: ServerLink): Promise<NoticeTrial> {
    const trial = new NoticeTrial();
    await link
      .subscribe(noticeChannel(trial.waiter), () => trial.#heard.abort())
      .catch((error: unknown) => (trial.#fault = troubleOf(error)));
    return trial;
  }

  get isListening(): boolean {
    return this.#fault === undefined;
  }

  /** Call after the release. */
  expectNotice(): void {
    this.#isDue = true;
  }

  /** Undefined if there was no lock to release. */
  async result(): Promise<NoticeResult | undefined> {
    if (!this.#isDue) return undefined;
    if (this.#fault !== undefined) return { isHeard: false, ...this.#fault };
    const { signal } = this.#heard;
    await sleep(NOTICE_MS, signal);
    return signal.aborted
      ? { isHeard: true, detail: "a waiting client was notified of the release" }
      : { isHeard: false, detail: `no notification of the release within ${NOTICE_MS} ms` };
  }
}
