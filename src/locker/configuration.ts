/**
 * Reads the user's options a second time, independently of the code that validates them and builds the locker. The kernel's parts work
 * with this reading alone, so no setting can be lost or changed on its way to them.
 * Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file (spec/audit.md).
 */
import { assert } from "../support/assert.ts";
import type { Configuration, Declaring, SafetyTerms, Voter } from "../node/configuration.ts";
import { type SafetyOptions, safetyValuesOf } from "../options/safety-terms.ts";
import { rendezvous } from "./rendezvous.ts";

/** A locker's options, after settings.ts has accepted them. */
type Options = SafetyOptions & {
  readonly keyPrefix?: string | undefined;
  readonly readOnly?: boolean | undefined;
  readonly nodes?: readonly unknown[] | undefined;
  readonly shards?: Readonly<Record<string, readonly unknown[]>> | undefined;
};

/** What only the library's own entry points can set. */
export interface Embedding {
  /** The database of each node, if the databases of one server may each have a vote, as in holdfast/redlock (G2). */
  readonly databases?: readonly number[];
  /** For holdfast/redlock on several servers, whose plain holders can't be told of a loss: quarantines wait out every whole ttl (K13). */
  readonly notesWholeTtl?: boolean;
  /** A horizon below the locker's own quarantine, which other clients' shorter one then covers too. */
  readonly horizonMs?: number;
  /** For the command line: a `readOnly` locker decides as any other does, and computes what it would store. */
  readonly isDryRun?: boolean;
}

interface ShardSize {
  /** Empty if the locker has no named shards. */
  readonly name: string;
  readonly voters: number;
}

export class LockerConfiguration implements Configuration {
  readonly terms: SafetyTerms;
  readonly keyPrefix: string;
  readonly #isMemoryMode: boolean;
  readonly #shardOf: (nodeKeys: readonly string[]) => ShardSize | undefined;
  /** Lists of voters never change, so each is checked once, and not for every lease. */
  readonly #checked = new WeakSet<object>();
  /** Calls of `Locker.init` that are running, and those among them that reset fences. */
  #inits = 0;
  #resets = 0;

  constructor(options: Options, embedding: Embedding = {}) {
    const { databases, notesWholeTtl = false, horizonMs = Infinity, isDryRun = false } = embedding;
    const readOnlyAccess = isDryRun ? "dry-run" : "reader";
    const access = options.readOnly === true ? readOnlyAccess : "writer";
    const values = safetyValuesOf(options);
    const horizon = values.restartGuard === "strict" && { horizonMs: Math.min(values.horizonMs, horizonMs) };
    this.terms = Object.freeze({
      ...values,
      ...horizon,
      notesWholeTtl,
      access,
      databases,
      configuration: this,
    });
    this.keyPrefix = options.keyPrefix ?? "";
    this.#isMemoryMode = options.mode === "memory";
    this.#shardOf = rendezvous(shardSizesOf(options));
  }

  assertTerms(terms: object): void {
    assert(terms === this.terms, "a part of the kernel would work with a copy of the locker's settings");
  }

  assertVoters(shardName: string, voters: readonly Voter[], nodeKeys: readonly string[]): void {
    const shard = this.#shardOf(nodeKeys);
    assert(shard?.name === shardName, "a lease would come from another shard than that of its keys");
    assert(voters.length === shard.voters, "a lease would come from another number of nodes than was given");
    if (this.#checked.has(voters)) return;
    assert(new Set(voters).size === voters.length, "a node would vote twice");
    // A read-only client asks for no mandate, so it could get a grant from a replaced primary (P1).
    assert(this.terms.access === "writer", "a read-only locker would get a lease");
    for (const { fleetSize = shard.voters, isMemory = false } of voters) {
      assert(fleetSize === shard.voters, "a node would assume another size of its fleet");
      assert(isMemory === this.#isMemoryMode, "memory and servers would be confused");
    }
    this.#checked.add(voters);
  }

  assertDeclaration({ declared, resetsFloor }: Declaring): void {
    assert(declared === undefined || this.#inits > 0, "a quarantine would end without a call of init");
    assert(!resetsFloor || this.#resets > 0, "the floor would be lowered without resetFences");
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
