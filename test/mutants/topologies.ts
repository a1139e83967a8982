/** Seeded bugs of the rules that carry a lease through a failover, and of those behind an address. The random runs find them. */
import type { Mutant } from "./mutants.ts";

export const TOPOLOGY_MUTANTS: readonly Mutant[] = [
  {
    name: "an extension counts in quarantine before the old primary's mandates have ended",
    rule: "E4",
    file: "src/fleet/guard/node-guard.ts",
    find: "validUntil >= status.extendsFrom",
    replace: "validUntil > -Infinity && status.extendsFrom < Infinity",
  },
  {
    name: "an extension counts in quarantine although the node lacks the lock",
    rule: "E4",
    file: "src/fleet/guard/node-guard.ts",
    find: "withReply(refusal, vote) : vote",
    replace: '{ kind: "granted", nowUs: vote.nowUs, quarantine: refusal } : vote',
  },
  {
    name: "an acquire counts in quarantine once the old primary's mandates have ended",
    rule: "E4",
    file: "src/fleet/guard/node-guard.ts",
    find: 'if (!continuesLease(request) || status.kind !== "admitted") return undefined;',
    replace: `if (!("ttlMs" in request) || status.kind !== "admitted") return undefined;
    if (!continuesLease(request)) request = { ...request, validUntil: this.#clock.now() } as never;`,
  },
  {
    // Only about one in a hundred of the worst failovers shows it, so a directed test does too.
    name: "a mandate covers the request, and not its reply",
    rule: "P1",
    file: "src/fleet/guard/node-guard.ts",
    find: "mandated: needsMandate ? server",
    replace: 'mandated: needsMandate && !this.mandate.covers(server?.runId ?? "", session, askedAt) ? server',
  },
  {
    name: "a primary that has just restarted needs no mandate",
    rule: "P1",
    file: "src/mandate/mandate.ts",
    find: " || this.#isUnsettled(marker)",
    replace: "",
  },
  {
    name: "a server behind a movable address is a successor only if it shows its promotion",
    rule: "P4",
    file: "src/mandate/mandate.ts",
    find: "return isMovable || ",
    replace: "return ",
  },
  {
    name: "a refused probe counts although a replica may have been promoted",
    rule: "P6",
    file: "src/mandate/address.ts",
    find: "this.#provenAt + addressMoveMs * (1 - driftFactor) < askedAt",
    replace: "askedAt < 0",
  },
  {
    name: "another program's failed login passes for a knock",
    rule: "P6",
    file: "src/mandate/address.ts",
    find: '"errorstat_NOPROTO:count="',
    replace: '"errorstat_(?:NOPROTO|WRONGPASS):count="',
  },
  {
    name: "the replica that stays vouches for the one that left",
    rule: "P6",
    file: "src/mandate/address.ts",
    find: "departed === (this.#departed ?? sinceStart) && acknowledged.length >= this.#online",
    replace: "acknowledged.length > 0 || this.#online === 0",
  },
];
