/** Follows the locks that a program takes without holdfast, from its commands and the servers' replies, and records them as claims. */
import { createHash } from "node:crypto";
import { existsSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { threadId } from "node:worker_threads";

import { quorumOf } from "../../sim/promised.ts";
import type { Hold } from "../client/trap.ts";
import { type Claim, ClientHistory, type HistoryTerms } from "../client/client-history.ts";
import type { Note } from "../run/notes.ts";
import { type CallTerms, ForeignCalls } from "./foreign-calls.ts";
import { isGrant, type LockCommand, lockCommandIn, suspectedKeysIn } from "./lock-commands.ts";
import type { Value } from "./resp.ts";
import type { OnReply } from "./tap.ts";

const OPERATION_PREFIX = "f";
/** A key that lasts longer is taken for a marker, such as an idempotency key, unless the program has deleted it before. */
const LOCK_TTL_MS_MAX = 600_000;
/** Exists once a copy has used holdfast. Its other `SET NX` are then not its locks. */
const USES_HOLDFAST = "uses-holdfast";

export function isForeign(op: string): boolean {
  return op.includes(`#${OPERATION_PREFIX}`);
}

interface Terms extends Pick<HistoryTerms, "client" | "life" | "record">, CallTerms {
  /** Shared by all copies. */
  readonly folder: string;
  readonly noted: (note: Note) => void;
  readonly wanted: (keys: readonly string[]) => void;
  /** The number of independent servers that this process uses. */
  readonly voters: () => number;
  /** How many connections to them it has begun so far. */
  readonly dials: () => number;
}

/** One command, as it goes to each server of a quorum. */
interface Round {
  readonly command: LockCommand;
  readonly askedAt: number;
  readonly ports: Set<number>;
  readonly votes: { yes: number; no: number };
}

type Named = Pick<LockCommand, "keys" | "token">;

interface Held extends Hold {
  readonly claim: Claim;
  readonly token: string | undefined;
  /** `Terms.dials` at the grant or the last extension. */
  dials: number;
  until: number;
}

export class ForeignLocks {
  readonly #terms: Terms;
  readonly #history: ClientHistory;
  /** By SHA-1. */
  readonly #sources = new Map<string, string>();
  readonly #rounds = new Map<string, Round>();
  /** By their first key, oldest first. */
  readonly #held = new Map<string, Held[]>();
  /** The keys that were set without a lock's expiry, and whether the program has deleted them. */
  readonly #markers = new Map<string, boolean>();
  readonly calls: ForeignCalls;
  #isOff = false;

  constructor(terms: Terms) {
    const { client, life, now, record } = terms;
    this.#terms = terms;
    this.calls = new ForeignCalls(terms);
    this.#history = new ClientHistory({ client, life, now, record, prefix: OPERATION_PREFIX });
  }

  /** The program has used holdfast. */
  stop(): void {
    if (!this.#isOff) writeFileSync(join(this.#terms.folder, USES_HOLDFAST), "");
    this.#isOff = true;
  }

  sent(words: readonly string[], port: number): OnReply | undefined {
    if (this.#isOff) return undefined;
    this.#learnScript(words);
    const sourceOf = (sha: string) => this.#sourceOf(sha);
    const command = lockCommandIn(words, sourceOf);
    // A missed release would show every later holder as a second one, so a doubt ends the claim.
    if (command === undefined)
      this.#release({ keys: suspectedKeysIn(words, sourceOf).filter((key) => this.#held.has(key)) });
    else if (command.does === "release") this.#release(command);
    else if (command.does === "take" ? this.#isLock(command) : this.#find(command) !== undefined)
      return this.#awaitReply(command, port);
    return undefined;
  }

  #awaitReply(command: LockCommand, port: number): OnReply {
    if (command.does === "take") this.#terms.wanted(command.keys);
    const name = nameOf(command);
    if (command.does === "take") this.calls.asked(name);
    const open = this.#rounds.get(name);
    const round =
      open === undefined || open.ports.has(port)
        ? { command, askedAt: this.#terms.now(), ports: new Set<number>(), votes: { yes: 0, no: 0 } }
        : open;
    this.#rounds.set(name, round);
    round.ports.add(port);
    return (reply) => {
      if (!this.#count(round, reply, port)) return;
      if (this.#rounds.get(name) === round) this.#rounds.delete(name);
      if (reply instanceof Error && command.does === "take") this.#erred(command, reply);
    };
  }

  #erred(command: LockCommand, { message }: Error): void {
    // The client sends the command again.
    if (/^(NOSCRIPT|MOVED|ASK)\b/.test(message)) return;
    if (command.isScript === true) return this.calls.refused(nameOf(command), "outage");
    // The error of a plain command reaches the program, whose token may never change.
    this.calls.settled(nameOf(command));
    this.#terms.failed("outage");
  }

  /** Returns whether this reply decided the round. */
  #count({ command, askedAt, ports, votes }: Round, reply: Value, port: number): boolean {
    // The client sends the command again: after NOSCRIPT or MOVED. A reply within MULTI says nothing yet.
    if (reply instanceof Error || reply === "QUEUED") return ports.delete(port) && ports.size === 0;
    const voters = this.#terms.voters();
    const isYes = isGrant(command, reply);
    const isDecided = isYes ? ++votes.yes === quorumOf(voters) : ++votes.no === voters - quorumOf(voters) + 1;
    if (!isDecided) return false;
    if (command.does === "extend") this.#extended(command, askedAt, isYes);
    else if (isYes) this.#granted(command, askedAt);
    else this.#refused(command, askedAt);
    return true;
  }

  #refused(command: LockCommand, askedAt: number): void {
    this.#history.refused(askedAt, command.keys, "CONTENDED");
    this.calls.refused(nameOf(command), "refusal");
  }

  #isLock({ keys: [key = ""], ttlMs }: LockCommand): boolean {
    this.#isOff ||= existsSync(join(this.#terms.folder, USES_HOLDFAST));
    if (this.#isOff) return false;
    if (ttlMs <= LOCK_TTL_MS_MAX || this.#markers.get(key) === true) return true;
    this.#markers.set(key, false);
    return false;
  }

  #granted(command: LockCommand, askedAt: number): void {
    const { keys, token, ttlMs, isPermit } = command;
    this.calls.settled(nameOf(command));
    const { now, trap, noted } = this.#terms;
    const [key = ""] = keys;
    const until = askedAt + ttlMs;
    const claim = this.#history.claim({
      key,
      fence: undefined,
      askedAt,
      at: now(),
      until,
      isShared: isPermit,
    });
    const held: Held = { claim, token, until, dials: this.#terms.dials(), isHeld: () => now() < held.until };
    // Without a token, a release cannot be matched to a lock that has expired.
    const others = (this.#held.get(key) ?? []).filter((each) => each.isHeld() || each.token !== token);
    this.#held.set(key, [...others, held]);
    if (ttlMs < Infinity) noted({ type: "settings", ttlMs });
    trap?.granted(held, keys);
  }

  #extended(command: LockCommand, askedAt: number, isGranted: boolean): void {
    const held = this.#find(command);
    if (held === undefined) return;
    if (!isGranted) return this.#terms.failed("lost lease");
    held.until = askedAt + command.ttlMs;
    held.dials = this.#terms.dials();
    held.claim.extend(askedAt, held.until);
  }

  #release(command: Named): void {
    for (const key of command.keys) {
      if (this.#markers.has(key)) this.#markers.set(key, true);
      const held = this.#find({ ...command, keys: [key] });
      if (held === undefined) continue;
      const others = this.#held.get(key)?.filter((each) => each !== held) ?? [];
      if (others.length > 0) this.#held.set(key, others);
      else this.#held.delete(key);
      // A client queues its release while it reconnects, so the work may have ended in time.
      const mayHaveWaited = this.#terms.dials() > held.dials;
      if (!mayHaveWaited && !held.isHeld()) this.#terms.failed("lost lease");
      held.claim.end(
        undefined,
        Math.min(this.#terms.now(), mayHaveWaited ? Math.floor(held.until) : Infinity),
      );
      this.#terms.trap?.ended(held);
    }
  }

  #find({ keys: [key = ""], token }: Named): Held | undefined {
    const all = this.#held.get(key);
    return token === undefined ? all?.at(-1) : all?.find((held) => held.token === token);
  }

  /** Another copy may call a script by its SHA-1 alone, so sources go into the shared folder before the server has them. */
  #learnScript([name = "", first = "", second = ""]: readonly string[]): void {
    const source = /^eval$/i.test(name)
      ? first
      : /^script load$/i.test(`${name} ${first}`)
        ? second
        : undefined;
    if (source === undefined) return;
    const sha = createHash("sha1").update(source, "latin1").digest("hex");
    if (this.#sources.has(sha)) return;
    this.#sources.set(sha, source);
    const draft = `${this.#fileOf(sha)}.${process.pid}.${threadId}`;
    writeFileSync(draft, source, "latin1");
    renameSync(draft, this.#fileOf(sha));
  }

  #sourceOf(given: string): string | undefined {
    const sha = given.toLowerCase();
    if (!this.#sources.has(sha) && /^[\da-f]{40}$/.test(sha) && existsSync(this.#fileOf(sha)))
      this.#sources.set(sha, readFileSync(this.#fileOf(sha), "latin1"));
    return this.#sources.get(sha);
  }

  #fileOf(sha: string): string {
    return join(this.#terms.folder, `script-${sha}`);
  }
}

function nameOf({ does, keys, token }: LockCommand): string {
  return JSON.stringify([does, keys, token]);
}
