#!/usr/bin/env node
/** The process of one library. All modules are loaded before the clock starts. */
// holdfast would otherwise load it at its first connection.
import "ioredis";
import { Redis } from "ioredis5";

import { createLocker } from "../../src/index.ts";
import type { Binding } from "../../lab/chaos/compare/bindings.ts";
import { DESCRIPTIONS, installed, type LibraryName } from "../../lab/chaos/compare/libraries.ts";
import { median } from "../output.ts";
import { serve } from "../workers.ts";

/** Runs `work` under a lock that the library extends, if it can. */
type Using = (key: string, awaitRelease: boolean, work: () => unknown) => Promise<unknown>;

const TTL_MS = 10_000;
/** Without these, ioredis waits for CLIENT SETINFO and for INFO before it sends a command. */
const NO_HANDSHAKE = { disableClientInfo: true, enableReadyCheck: false };

const [given, , ...urls] = process.argv.slice(2);
const name = given as LibraryName;
const { binding, can } = DESCRIPTIONS[name];
const peer: unknown = typeof binding === "string" ? undefined : await import(installed(name)?.name ?? name);

function openOurs(mode: "quorum" | "single"): Using {
  const locker = createLocker({ mode, nodes: urls });
  return (key, awaitRelease, work) => locker.using(key, { awaitRelease }, work);
}

function openPeer(bind: Binding, skipsHandshake: boolean): Using {
  const clients = urls.map((url) => new Redis(url, skipsHandshake ? NO_HANDSHAKE : {}).on("error", () => {}));
  const acquire = bind(peer, clients);
  return async (key, awaitRelease, work) => {
    const held = await acquire({ key, ttlMs: TTL_MS, automatic: can.includes("keep") });
    await work();
    const released = held.release();
    if (awaitRelease) await released;
  };
}

function open(skipsHandshake: boolean): Using {
  return typeof binding === "string" ? openOurs(binding) : openPeer(binding, skipsHandshake);
}

let using: Using | undefined;
let keys = 0;
const newKey = (): string => `round-trips:${process.pid}:${keys++}`;

export const methods = serve({
  /** Creates the locker or the clients, and resolves to the ms until the first lock is held. */
  async firstLock(skipsHandshake: boolean): Promise<number> {
    const began = performance.now();
    let lockedAt = NaN;
    using = open(skipsHandshake);
    await using(newKey(), true, () => (lockedAt = performance.now()));
    return lockedAt - began;
  },

  /** Like `firstLock`, but keeps the lock, so that no release follows. */
  holdFirstLock(skipsHandshake: boolean): Promise<void> {
    return new Promise((resolve, reject) => {
      const workForever = () => new Promise(() => resolve());
      open(skipsHandshake)(newKey(), true, workForever).catch(reject);
    });
  },

  /** After `firstLock`: the median ms of consecutive calls with empty work, each on a new key. */
  async using(awaitRelease: boolean, calls: number): Promise<number> {
    if (using === undefined) throw new Error("call firstLock first");
    const times: number[] = [];
    for (let call = 0; call < calls; call++) {
      const began = performance.now();
      await using(newKey(), awaitRelease, () => {});
      times.push(performance.now() - began);
    }
    return median(times);
  },
});
