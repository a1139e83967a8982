/** The locks of a comparison: known libraries, and a user's module or adapter, which is tried once to learn what it needs. */
import { existsSync } from "node:fs";

import { didYouMean, messageOf, shownName } from "../../../src/for-lab.ts";
import type { Ability } from "../adapters/messages.ts";
import { builtScript } from "../machine/processes.ts";
import type { Contestant } from "./contestant.ts";
import { DESCRIPTIONS, installed, LIBRARIES, type LibraryName } from "./libraries.ts";
import type { ModuleTraits } from "./module-lock.ts";
import { RealWorld } from "../real/real-world.ts";
import { Site } from "./site.ts";
import { trialOf } from "./trial.ts";

const builtIn = (...args: string[]) => [
  process.execPath,
  builtScript("./adapter.ts", import.meta.url),
  ...args,
];

export function libraryContestant(name: LibraryName): Contestant {
  const { binding, ...about } = DESCRIPTIONS[name];
  const command = builtIn("library", name);
  const failFast = typeof binding === "string" ? undefined : [...command, "fail-fast"];
  const servers = about.can.includes("quorum") ? "any" : 1;
  return { ...about, name, command, failFast, forFailover: [...command, "failover"], servers };
}

/** Holdfast and the libraries that the project has installed, or those of `only`, which may also name `holdfast single`. */
export function locksOfProject(only?: readonly string[]): (Contestant | UserLock)[] {
  const known = new Map([["holdfast", libraryContestant("holdfast")]]);
  for (const library of LIBRARIES) {
    const found = installed(library);
    if (found !== undefined && !known.has(found.name))
      known.set(found.name, { ...libraryContestant(library), name: `${found.name} ${found.version}` });
  }
  const names = [...known.keys()];
  known.set("holdfast single", libraryContestant("holdfast single"));
  return [...new Set(only ?? names)].map((name) => {
    if (!known.has(name) && !isPath(name))
      throw new RangeError(
        `this project has no lock library ${shownName(name)}, only ${names.join(", ")}${didYouMean(name, names)}`,
      );
    if (isPath(name) && !existsSync(name)) throw new RangeError(`there is no file ${shownName(name)}`);
    return known.get(name) ?? { module: name };
  });
}

function isPath(name: string): boolean {
  return /[\\/]|\.[cm]?js$/.test(name) && !name.startsWith("@");
}

/** A module by its path, or an adapter by its command line, which is split at spaces. */
export type UserLock = { readonly module: string } | { readonly adapter: string };

interface Setting {
  readonly nodes?: readonly string[] | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** A lock that uses three servers and also works on one computes its quorum, so it may get any number. */
export async function userContestant(lock: UserLock, setting: Setting = {}): Promise<Contestant> {
  const three = await probeLock(lock, 3, setting);
  if (three.isSettled) return three;
  const one = await probeLock(lock, 1, setting);
  const [first] = [three, one].filter(({ missing }) => missing === undefined);
  if (first === undefined)
    return probeLock(lock, 5, setting).then((five) => (five.missing === undefined ? five : three));
  if (one.missing !== undefined) return first;
  return { ...first, servers: first.can?.includes("quorum") ? "any" : 1 };
}

/** `isSettled`: no other number of servers needs to be tried. */
type Probe = Contestant & { readonly isSettled?: boolean };

async function probeLock(lock: UserLock, servers: number, setting: Setting): Promise<Probe> {
  const contestant =
    "module" in lock
      ? { name: lock.module, command: builtIn("module", lock.module), servers }
      : { name: lock.adapter, command: lock.adapter.split(" ").filter(Boolean), servers };
  const script = { name: "first-trial", title: "", clients: 1, play: () => Promise.resolve() };
  const trial = { ...trialOf(script, contestant, "", setting.nodes), name: script.name };
  const site = new Site(new RealWorld(trial, ""), trial);
  const close = (): void => void site.world.close();
  setting.signal?.addEventListener("abort", close);
  try {
    setting.signal?.throwIfAborted();
    await site.open();
    const declared = site.client(1).hello?.servers;
    if (declared !== undefined && declared !== servers)
      return { ...(await probeLock(lock, declared, setting)), isSettled: true };
    const traits = await ("module" in lock ? traitsOfModule(site, lock.module) : traitsOfAdapter(site));
    return { ...contestant, ...traits, isSettled: declared !== undefined || "work" in traits };
  } catch (error) {
    return { ...contestant, missing: messageOf(error) };
  } finally {
    setting.signal?.removeEventListener("abort", close);
    await site.world.close();
  }
}

async function traitsOfAdapter(site: Site): Promise<Partial<Contestant>> {
  const { name = "", can = [] } = site.client(1).hello ?? {};
  if (can.includes("work"))
    return {
      name,
      work: { command: site.trial.contestant.command },
      servers: can.includes("quorum") ? site.nodes.length : 1,
    };
  await site.hold(1);
  return { name, can };
}

async function traitsOfModule(site: Site, module: string): Promise<Partial<Contestant>> {
  const areOurs = site.trial.urls === undefined;
  if (areOurs) await site.world.handles[0]?.call("init");
  const grant = await site.hold(1);
  if ((grant as ModuleTraits).isWorker === true) return { work: { module } };
  const ttls = await site.inspector.learn(areOurs);
  const ttlMs = Math.max(0, ...ttls) || site.ttlMs;
  const can: Ability[] = [];
  // Too many servers do no harm if the key was not found.
  if (ttls.length !== 1) can.push("quorum");
  if (grant.fence !== undefined) can.push("fence");
  if (grant.until === undefined && (await extendsItself(site, ttlMs))) can.push("keep");
  return { can, ttlMs };
}

/** Only work of one `sleep` can be prolonged: a module with several may check its lock between them. */
async function extendsItself(site: Site, ttlMs: number): Promise<boolean> {
  await site.sleep(ttlMs / 2);
  if (((await site.release(1)) as ModuleTraits | undefined)?.steps !== 1) return false;
  await site.hold(1, true);
  await site.sleep(ttlMs + 500);
  return (await site.inspector.learn(false)).some((ttl) => ttl > 0);
}
