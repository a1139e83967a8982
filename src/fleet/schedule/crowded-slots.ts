/**
 * A cluster's server has a list of records for each hash slot, and a locker sweeps only the slots that it uses (N11). So a slot with many keys
 * is noted in one more list, where other lockers find it after its own has gone. No grant rests on this file.
 */
import { decodeSpent, LIST_TTL_MS, spentCall } from "../../node/wire/upkeep-codec.ts";
import { type Connection, NotServedError } from "../../redis/connection.ts";
import { runScript, SPENT } from "../scripts/node-scripts.ts";

/** Fewer keys are about a slot's part of the budget. */
const KEYS_MIN = 4;
/** A locker notes its slot again after four times as many keys, or after this many more. */
const KEYS_APART_MAX = 256;

export class CrowdedSlots {
  readonly #connection: Connection;
  readonly #markerKey: string;
  #keys = 0;
  #noteAtKeys = KEYS_MIN;

  /** `markerKey` stands for this locker's slot. */
  constructor(connection: Connection, markerKey: string) {
    this.#connection = connection;
    this.#markerKey = markerKey;
  }

  /** Counts keys that the locker asks for. Returns whether it is time to `note` the slot. */
  add(keys: number): boolean {
    this.#keys += keys;
    if (this.#keys < this.#noteAtKeys) return false;
    this.#noteAtKeys = this.#keys + Math.min(3 * this.#keys, KEYS_APART_MAX);
    return true;
  }

  /** The list has the form of record-list.lua, with the slots' markers as names. */
  async note(list: string, tauUs: number): Promise<void> {
    await Promise.all([
      this.#connection.call("ZADD", list, tauUs - (tauUs % 1_000), this.#markerKey),
      this.#connection.call("PEXPIRE", list, LIST_TTL_MS),
    ]);
  }

  /** Sweeps the slots that nobody has noted for `ageUs`. `sweep` tells whether a slot may still have too many keys, and so stays listed. */
  async sweepLeft(
    list: string,
    { tauUs, ageUs }: { readonly tauUs: number; readonly ageUs: number },
    sweep: (markerKey: string) => Promise<boolean>,
  ): Promise<void> {
    const call = spentCall({ tauUs, keysMax: 0, keptUs: ageUs, keptIfShortUs: ageUs }, list);
    const { entries } = decodeSpent(await runScript(this.#connection, SPENT, call));
    const sweepOne = async (markerKey: string): Promise<void> => {
      const stays = await sweep(markerKey).catch((error: unknown) => !(error instanceof NotServedError));
      if (!stays) await this.#connection.call("ZREM", list, markerKey);
    };
    await Promise.all(entries.map(({ text }) => sweepOne(text)));
  }
}
