/**
 * One DNS lookup at a time for each name. Node has two lookup threads, and a silent resolver blocks one for 10 s or more:
 * if every dial started its own lookup, the process could soon resolve no name at all.
 * Trusted: the kernel relies on this file to lead to the server and database that the user named, with the client's key prefix.
 */
import dns, { type LookupAddress } from "node:dns";
import { isIP } from "node:net";
import { promisify } from "node:util";

import { isWorkerd } from "../workerd.ts";
import type { ServerOptions } from "../ioredis/client-options.ts";

export interface ServerName {
  readonly host?: string | undefined;
  /** 4 or 6; anything else for both. */
  readonly family?: unknown;
}

interface Lookup {
  readonly answered: Promise<unknown>;
  /** The dials that wait for the answer. */
  waiting: number;
  /** Whether a dial was given up meanwhile. */
  isLate: boolean;
}

const underWay = new Map<string, Lookup>();
/** Names whose last lookup outlived a dial. They take turns, to leave one thread free. */
const lateNames = new Set<string>();
let lastOfLate: Promise<unknown> = Promise.resolve();

/** The last answer for each name, oldest first. */
const answers = new Map<string, readonly LookupAddress[]>();
/** Bounds the memory of a process that goes through many names. */
const ANSWERS_MAX = 1_000;

/** Empty unless the name has been resolved. */
export function addressesOf(host: string | undefined): readonly LookupAddress[] {
  return answers.get(host ?? "") ?? [];
}

/** Those of one family, if there are several. */
export function severalAddressesOf(host: string | undefined): readonly string[] {
  const all = addressesOf(host);
  const addresses = new Set(all.flatMap((each) => (each.family === all[0]?.family ? each.address : [])));
  return addresses.size > 1 ? [...addresses] : [];
}

/** The host in a node's name, if a resolver decides where it leads. */
export function hostIn(nodeName: string): string | undefined {
  const [, host] = /^([^:/[]+):\d+(?:\/\d+)?$/.exec(nodeName) ?? [];
  return host === undefined || host === "localhost" || isIP(host) !== 0 ? undefined : host;
}

/** Settles when the name has an address; rejects with the resolver's error, or when the dial is given up. */
export async function resolvable(name: ServerName, signal: AbortSignal): Promise<void> {
  const { host } = name;
  if (host === undefined || host === "" || isIP(host) !== 0) return;
  // Workers have no lookup threads. A lookup is an HTTP request there, which sees no private names and dies with its request.
  if (isWorkerd()) return;
  const family = name.family === 4 || name.family === 6 ? name.family : 0;
  const key = `${host} ${family}`;
  const lookup = underWay.get(key) ?? begun(key, host, family);
  lookup.waiting++;
  try {
    await unlessAborted(lookup.answered, signal);
  } finally {
    lookup.waiting--;
    if (signal.aborted && underWay.get(key) === lookup) {
      lookup.isLate = true;
      lateNames.add(key);
    }
  }
}

/** Resolves the name that ioredis or iovalkey will dial with these options, unless they find the server in another way. */
export async function resolvableHost(options: ServerOptions, signal: AbortSignal): Promise<void> {
  const { host, family, path, tls, Connector } = options;
  const hasOwnWay = path || Connector || (typeof tls === "object" && tls?.lookup !== undefined);
  if (!hasOwnWay) await resolvable({ host, family }, signal);
}

function begun(key: string, host: string, family: 0 | 4 | 6): Lookup {
  const isLate = lateNames.has(key);
  const answered = (isLate ? lastOfLate : Promise.resolve())
    // Its turn may come after all dials were given up: a look-up would keep the process alive.
    .then(() => (lookup.waiting > 0 ? lookUp(host, family) : undefined))
    .finally(() => {
      underWay.delete(key);
      if (!lookup.isLate) lateNames.delete(key);
    });
  const lookup: Lookup = { answered, waiting: 0, isLate: false };
  const settled = answered.catch(() => {});
  if (isLate) lastOfLate = settled;
  underWay.set(key, lookup);
  return lookup;
}

async function lookUp(host: string, family: 0 | 4 | 6): Promise<void> {
  const answer = [await promisify(dns.lookup)(host, { family, all: true })].flat();
  answers.delete(host);
  answers.set(host, answer);
  if (answers.size > ANSWERS_MAX) answers.delete(answers.keys().next().value as string);
}

function unlessAborted(promise: Promise<unknown>, signal: AbortSignal): Promise<unknown> {
  signal.throwIfAborted();
  return new Promise((resolve, reject) => {
    const giveUp = (): void => reject(signal.reason as Error);
    signal.addEventListener("abort", giveUp, { once: true });
    promise.then(resolve, reject).finally(() => signal.removeEventListener("abort", giveUp));
  });
}
