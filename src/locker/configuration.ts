/**
 * Reads the user's options a second time, independently of the code that validates them and builds the locker. The kernel compares what it
 * is given with this reading, so a setting that was lost or changed on the way ends in an error.
 * Kernel: S1 to S3 hang on this file (docs/audit.md).
 */
import { assert } from "../assert.ts";
import { leadMs } from "../clock/validity.ts";
import type { Configuration, Declaring, Voter } from "../node/configuration.ts";
import { type SafetyOptions, safetyTermsOf, TTL_MS } from "../options/safety-terms.ts";
import { rendezvous } from "./rendezvous.ts";

/** A locker's options, after settings.ts has accepted them. */
type Options = { readonly [Name in keyof Values]?: Values[Name] | undefined };

interface Values extends Required<SafetyOptions> {
  readonly ttlMs: number;
  readonly keyPrefix: string;
  readonly readOnly: boolean;
  readonly nodes: readonly unknown[];
  readonly shards: Readonly<Record<string, readonly unknown[]>>;
}

interface ShardSize {
  /** Empty if the locker has no named shards. */
  readonly name: string;
  readonly voters: number;
}

export class LockerConfiguration implements Configuration {
  /** What all terms must have. */
  readonly #required: Readonly<Record<string, unknown>>;
  /** What a fleet derives from the options. Other terms lack these values. */
  readonly #derived: Readonly<Record<string, unknown>>;
  readonly #shardOf: (nodeKeys: readonly string[]) => ShardSize | undefined;
  /** Terms and lists of voters never change, so each is checked once, and not for every lease. */
  readonly #checked = new WeakSet<object>();
  /** Calls of `Locker.init` that are running, and those among them that reset fences. */
  #inits = 0;
  #resets = 0;

  /** `databases`: given only by holdfast/redlock, where each database of a server may have a vote (G2). */
  constructor(options: Options, databases?: readonly number[]) {
    const { mode } = options;
    const maxTtlMs = options.maxTtlMs ?? options.ttlMs ?? TTL_MS;
    const terms = safetyTermsOf(options as SafetyOptions, maxTtlMs);
    const readOnly = options.readOnly ?? false;
    this.#required = { ...terms, mode, readOnly, keyPrefix: options.keyPrefix ?? "" };
    this.#derived = {
      leadMs: leadMs(terms.clockWindowMs),
      admits: !readOnly,
      databases,
      serverMode: mode === "cluster" ? "cluster" : "standalone",
    };
    this.#shardOf = rendezvous(shardSizesOf(options));
  }

  assertTerms(terms: object): void {
    if (this.#checked.has(terms)) return;
    for (const [name, value] of Object.entries(this.#required))
      assert(Object.is(Reflect.get(terms, name), value), `${name} would differ from the locker's options`);
    for (const [name, value] of Object.entries(this.#derived))
      assert((Reflect.get(terms, name) ?? value) === value, `${name} would differ from the locker's options`);
    this.#checked.add(terms);
  }

  assertVoters(shardName: string, voters: readonly Voter[], nodeKeys: readonly string[]): void {
    const shard = this.#shardOf(nodeKeys);
    assert(shard?.name === shardName, "a lease would come from another shard than that of its keys");
    assert(voters.length === shard.voters, "a lease would come from another number of nodes than was given");
    if (this.#checked.has(voters)) return;
    assert(new Set(voters).size === voters.length, "a node would vote twice");
    // P1: a read-only client asks for no mandate.
    assert(this.#required["readOnly"] === false, "a read-only locker would get a lease");
    const isMemoryMode = this.#required["mode"] === "memory";
    for (const { fleetSize = shard.voters, isMemory = false } of voters) {
      assert(fleetSize === shard.voters, "a node would assume another size of its fleet");
      assert(isMemory === isMemoryMode, "memory and servers would be confused");
    }
    this.#checked.add(voters);
  }

  assertDeclaration({ declared, resetsFloor }: Declaring): void {
    assert(declared !== "init" || this.#inits > 0, "a quarantine would end without a call of init");
    assert(!resetsFloor || this.#resets > 0, "the floor would be lowered without resetFences");
    const allowsFirstUse = this.#required["restartGuard"] === "first-use";
    assert(declared !== "first-use" || allowsFirstUse, "a fleet would be declared new without first-use");
  }

  /**
   * Allows declarations while `init` runs. If it rejects they stay allowed: it rejects at the first failure, while the other nodes are
   * still being declared.
   */
  async duringInit<T>(resetsFences: boolean, init: () => Promise<T>): Promise<T> {
    const resets = resetsFences ? 1 : 0;
    this.#inits++;
    this.#resets += resets;
    const result = await init();
    this.#inits--;
    this.#resets -= resets;
    return result;
  }
}

function shardSizesOf({ mode, nodes = [], shards }: Options): ShardSize[] {
  // The nodes of a cluster are only seeds: one master votes on each key.
  if (mode === "memory" || mode === "cluster") return [{ name: "", voters: 1 }];
  return Object.entries(shards ?? { "": nodes }).map(([name, list]) => ({ name, voters: list.length }));
}
