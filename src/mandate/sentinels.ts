/**
 * The mandate behind Sentinel: a majority of the Sentinels names the server (M4).
 * Kernel: one holder depends on this file.
 */
import type { Confirmation } from "../redis/authority.ts";
import type { Link } from "../redis/link.ts";
import { handOverMs, mandateMs, type Terms } from "../rules.ts";
import { type Info, wasPromoted } from "../single/reading.ts";
import { type Source, type Succession, successionAfter } from "./mandate.ts";

export class BySentinels implements Source {
  readonly lastsMs: number;
  succession: Succession | undefined;
  readonly #link: Link;
  readonly #handOverMs: number;

  /** `moveMs`: how long an address takes to follow the Sentinels, if other clients use one. */
  constructor(link: Link, terms: Terms, moveMs: number) {
    this.lastsMs = mandateMs(terms);
    this.#link = link;
    this.#handOverMs = handOverMs(moveMs, terms);
  }

  /** Clients may list different Sentinels, but they share the primary's name. */
  noteReading(info: Info): Promise<undefined> {
    const { dialler, sentinels } = this.#link;
    const epoch = sentinels?.epoch ?? 0;
    const key = `${dialler.sentinels?.primaryName} ${epoch}`;
    this.succession =
      epoch > 0 || wasPromoted(info) ? successionAfter(this.#handOverMs, key, epoch) : undefined;
    return Promise.resolve(undefined);
  }

  confirm(runId: string): Promise<Confirmation> {
    return this.#link.confirm(runId);
  }
}
