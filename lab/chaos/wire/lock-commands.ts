/**
 * Recognises the commands of locks other than holdfast's: `SET NX`, `SETNX`, `DEL`, `DELEX` and `DELIFEQ`, and short scripts such as those
 * of redlock and redis-semaphore. A script is known by the commands in its source. That is a guess, so two holders of such a lock are only a warning.
 */
import type { Value } from "./resp.ts";

export interface LockCommand {
  readonly does: "take" | "extend" | "release";
  readonly keys: readonly string[];
  /** The value that tells one holder from another, if the command has one. */
  readonly token?: string | undefined;
  /** Infinity if the command sets no expiry. */
  readonly ttlMs: number;
  /** A permit of a semaphore, which has several holders. */
  readonly isPermit?: boolean;
  readonly isScript?: boolean;
  /** `SET NX GET` replies with the old value, so nil is its grant. */
  readonly returnsOld?: boolean;
}

/** `command` is in Latin-1. `sourceOf` finds a script by its SHA-1. */
export function lockCommandIn(
  command: readonly string[],
  sourceOf: (sha: string) => string | undefined,
): LockCommand | undefined {
  const [name = "", first = "", second, ...options] = command;
  const keys = [decoded(first)];
  switch (name.toLowerCase()) {
    case "set":
      return setCommand(keys, second, options);
    case "setnx":
      return { does: "take", keys, token: second, ttlMs: Infinity };
    case "expire":
      return { does: "extend", keys, ttlMs: 1_000 * Number(second) };
    case "pexpire":
      return { does: "extend", keys, ttlMs: Number(second) };
    case "delex":
      // Its other conditions compare digests, or name a value that the holder does not have.
      return {
        does: "release",
        keys,
        token: /^ifeq$/i.test(second ?? "") ? options[0] : undefined,
        ttlMs: 0,
      };
    case "del":
    case "unlink":
      return { does: "release", keys: command.slice(1).map(decoded), ttlMs: 0 };
    case "delifeq":
    case "zrem":
      return { does: "release", keys, token: second, ttlMs: 0 };
    case "eval":
      return scriptCommand(first, command);
    case "evalsha":
      return scriptCommand(sourceOf(first) ?? "", command);
    default:
      return undefined;
  }
}

function setCommand(keys: string[], token: string | undefined, options: string[]): LockCommand | undefined {
  // The word after IFEQ is a value, and may look like an option.
  const flags = options.filter((_, index) => !/^if/i.test(options[index - 1] ?? ""));
  const has = (pattern: RegExp) => flags.some((flag) => pattern.test(flag));
  const ttlMs = expiryIn(flags);
  if (has(/^nx$/i)) return { does: "take", keys, token, ttlMs, returnsOld: has(/^get$/i) };
  return has(/^(xx|ifd?eq)$/i) && ttlMs < Infinity ? { does: "extend", keys, token, ttlMs } : undefined;
}

/** Whether the reply grants the lock or its extension. A script may reply with a list, whose first value says so. */
export function isGrant({ returnsOld }: LockCommand, reply: Value): boolean {
  const [first = null] = [reply].flat();
  if (returnsOld === true) return first === null;
  return first !== null && first !== "f" && !(Number(first) <= 0);
}

const READS =
  /^(m?get|exists|p?ttl|p?expiretime|type|watch|digest|publish|z(card|score|count|range)|\w+_ro)$/i;

/** The words of a command that chaos does not know. It may have released a lock whose key is among them. */
export function suspectedKeysIn(
  [name = "", ...words]: readonly string[],
  sourceOf: (sha: string) => string | undefined,
): string[] {
  if (READS.test(name)) return [];
  if (!/^eval/i.test(name)) return words.map(decoded);
  // Without a source, the server replies NOSCRIPT.
  const source = /sha/i.test(name) ? sourceOf(words[0] ?? "") : words[0];
  return [...callsIn(source ?? "")].some((call) => !READS.test(call)) ? words.slice(2).map(decoded) : [];
}

function keysOfScript(command: readonly string[]): string[] {
  return command.slice(3, 3 + Number(command[2])).map(decoded);
}

export function decoded(bytes: string): string {
  return Buffer.from(bytes, "latin1").toString();
}

function expiryIn(options: readonly string[]): number {
  const index = options.findIndex((option) => /^[pe]x(at)?$/i.test(option));
  const [unit, amount] = [options[index], Number(options[index + 1])];
  if (unit === undefined) return Infinity;
  return amount * (/^p/i.test(unit) ? 1 : 1_000) - (/at$/i.test(unit) ? Date.now() : 0);
}

/** A script that calls more kinds of commands does more than lock, like those of a job queue. */
const KINDS_MAX = 5;

function scriptCommand(source: string, command: readonly string[]): LockCommand | undefined {
  const [code, calls] = [codeOf(source), callsIn(source)];
  const does = calls.size > KINDS_MAX ? undefined : purposeOf(code, calls);
  const keys = keysOfScript(command);
  if (does === undefined || keys.length === 0) return undefined;
  const args = command.slice(3 + keys.length);
  const token = args.find((arg) => Number.isNaN(Number(arg)));
  return { does, keys, token, ttlMs: ttlOfScript(code, args), isPermit: calls.has("zadd"), isScript: true };
}

function codeOf(source: string): string {
  return source.replaceAll(/--.*/g, "").toLowerCase();
}

/** Valkey calls the object `server` too. */
function callsIn(source: string): Set<string> {
  const calls = codeOf(source).matchAll(/(?:redis|server)\.p?call\s*\(\s*["'](\w+)/g);
  return new Set([...calls].map(([, name]) => name ?? ""));
}

function purposeOf(code: string, calls: ReadonlySet<string>): LockCommand["does"] | undefined {
  const has = (...names: string[]) => names.some((name) => calls.has(name));
  const writes = has("set", "psetex", "zadd");
  if (has("setnx") || (writes && (has("exists", "zcard") || /["']nx["']/.test(code)))) return "take";
  const compares = has("get", "zscore") || /["']ifeq["']/.test(code);
  if (compares && (writes || has("pexpire", "expire"))) return "extend";
  return has("del", "unlink", "zrem", "delex", "delifeq", "getdel") ? "release" : undefined;
}

/** From the argument of PX, EX, PEXPIRE, EXPIRE or PSETEX. */
function ttlOfScript(code: string, args: readonly string[]): number {
  const [, unit = "", name = ""] =
    /["'](px|ex)["']\s*,\s*(?:tonumber\()?([\w[\]]+)/.exec(code) ??
    /["'](p?expire|psetex)["']\s*,[^,]+,\s*(?:tonumber\()?([\w[\]]+)/.exec(code) ??
    [];
  const ttl = numberNamed(name, code, args);
  return ttl > 0 ? ttl * (unit.startsWith("p") ? 1 : 1_000) : Infinity;
}

/** Follows a name to a number or to ARGV, through at most one variable. */
function numberNamed(name: string, code: string, args: readonly string[]): number {
  const assigned = /^[a-z_]\w*$/.test(name) ? new RegExp(`\\b${name}\\s*=(.*)`).exec(code)?.[1] : undefined;
  const expression = assigned ?? name;
  const [, index] = /argv\[(\d+)\]/.exec(expression) ?? [];
  return Number(index === undefined ? expression : args[Number(index) - 1]);
}
