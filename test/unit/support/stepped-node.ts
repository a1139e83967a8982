/** One admitted node whose clock the test sets, with a short call for each request. */
import type { Value } from "../../../lab/sim/redis/lua.ts";
import type {
  AcquireRequest,
  ExtendRequest,
  ReleaseRequest,
  Request,
  Vote,
  Waiter,
} from "../../../src/node/lock-node.ts";
import { IDS, LuaNode } from "./lua-node.ts";
import type { ScriptTerms } from "../../../src/node/format/terms.ts";
import { admissionOf, serverOf } from "./admission.ts";

export const START_US = 1_800_000_000_000_000;

export const waiter = (id: string, sinceUs = 2, leavesOthers = false): Waiter => ({
  id,
  sinceUs,
  leavesOthers,
});

export class SteppedNode {
  nowUs = START_US;
  /** `<waiter> <key>` for each notice. */
  readonly notices: string[] = [];
  readonly server = serverOf(IDS);
  state = new LuaNode(
    this.server,
    undefined,
    (id, key) => key === undefined || this.notices.push(`${id} ${key}`) > 0,
  );
  readonly terms: ScriptTerms;

  constructor(terms: Partial<ScriptTerms> = {}) {
    const times = { clockWindowMs: 0, leadMs: 1_000, fenceTtlMs: 100_000, lingerMs: 0, quarantineMs: 0 };
    this.terms = { incarnation: `${IDS}:0`, ...times, ...terms };
    this.state.admit(admissionOf(IDS), this.terms, 0);
  }

  pass(ms: number): void {
    this.nowUs += ms * 1_000;
  }

  apply(request: Request): Vote {
    return this.state.apply(request, this.terms, this.nowUs);
  }

  acquire(holder: string, more: Partial<AcquireRequest> = {}): Vote {
    const { nowUs } = this;
    return this.apply({
      op: "acquire",
      keys: ["k"],
      holder,
      proposal: nowUs,
      tauUs: nowUs,
      ttlMs: 1_000,
      ...more,
    });
  }

  read(holder: string, more: Partial<AcquireRequest> = {}): Vote {
    return this.acquire(holder, { shared: ["k"], ...more });
  }

  extend(holder: string, more: Partial<ExtendRequest> = {}): Vote {
    return this.apply({ op: "extend", keys: ["k"], holder, tauUs: this.nowUs, ttlMs: 1_000, ...more });
  }

  release(holder: string, more: Partial<ReleaseRequest> = {}): Vote {
    return this.apply({ op: "release", keys: ["k"], holder, proposal: this.nowUs, wakes: true, ...more });
  }

  leave(id: string): Vote {
    return this.apply({ op: "leave", keys: ["k"], waiter: id });
  }

  stay(id: string, sinceUs?: number): Vote {
    return this.apply({ op: "stay", keys: ["k"], waiter: id, sinceUs });
  }

  key(name = "k") {
    return this.state.inspect([name], this.nowUs).keys[0];
  }

  /** The text under a Redis key. */
  text(name: string): string | undefined {
    return this.state.data.textOf(name, this.nowUs);
  }

  /** As PTTL, but undefined for an absent key. */
  expiryMs(name: string): number | undefined {
    const entry = this.state.data.peek(name, this.nowUs);
    return entry && entry.endMs - Math.floor(this.nowUs / 1_000);
  }

  /** Runs one command of Redis. */
  command(...words: (string | number)[]): Value {
    return this.state.commands(this.nowUs).run(words.map(String));
  }

  /** The names of the commands that the scripts run during the work. */
  commandsOf(work: () => unknown): string[] {
    const names: string[] = [];
    const { intercept } = this.state;
    this.state.intercept = (words) => (names.push(words[0]!), intercept(words));
    work();
    this.state.intercept = intercept;
    return names;
  }

  /** A grant with exactly these details. */
  granted(details: object = {}): object {
    return { kind: "granted", nowUs: this.nowUs, ...details };
  }
}
