/** What `doctor` says of the data losses that a server can hide: a failover without both ids, and an eviction (G1, G2). Pure. */
import { mayEvict } from "../../fleet/guard/node-status.ts";
import {
  evictionObjection,
  hiddenIdsOf,
  identityObjection,
  type InfoFacts,
} from "../../fleet/guard/server-info.ts";
import type { Settings } from "../../options/settings.ts";
import type { Check } from "./finding.ts";

const NOEVICTION =
  "CONFIG SET maxmemory-policy noeviction, and the same in redis.conf or the service's settings";

/** Whether the restart guard would accept the server, with the other settings as they are. */
export function canBeGuarded(server: InfoFacts, settings: Settings): boolean {
  const guarded = { ...settings, restartGuard: "strict" };
  return identityObjection(server, guarded, settings.mode !== "quorum") === undefined;
}

export function checkIdentity(server: InfoFacts, settings: Settings): Check | undefined {
  if (server.lacks.length === 0) return undefined;
  const [check, hidden] = ["identity", hiddenIdsOf(server)];
  const refusal = identityObjection(server, settings, settings.mode !== "quorum");
  if (refusal !== undefined) return { check, verdict: "bad", detail: hidden, advice: refusal };
  return {
    check,
    verdict: "warning",
    detail: `${hidden}, so ${missedFailover(server)} may go unnoticed`,
    advice: "check fences; see docs/servers.md#servers-with-weaker-guarantees",
  };
}

function missedFailover({ lacks }: InfoFacts): string {
  if (lacks.length > 1) return "a failover that forgets locks";
  return lacks.includes("run_id")
    ? "a restart or failover that keeps its master_replid"
    : "a failover that keeps its run_id";
}

export function checkEviction(server: InfoFacts, settings: Settings): Check {
  const { maxMemory, maxMemoryPolicy, evictedKeys } = server;
  const check = "eviction";
  if (!mayEvict(server))
    return {
      check,
      verdict: "good",
      detail: maxMemory === 0 && server.usedMemory !== undefined ? "no memory limit" : maxMemoryPolicy,
    };
  const detail = policyOf(server);
  const refusal = evictionObjection(server, settings);
  if (refusal !== undefined) return { check, verdict: "bad", detail, advice: `${refusal}; ${NOEVICTION}` };
  if (settings.allowEviction || settings.restartGuard === "trust")
    return {
      check,
      verdict: "warning",
      detail,
      advice: `the server may evict a held lock, which then gets a second holder: ${NOEVICTION}`,
    };
  return {
    check,
    verdict: "warning",
    detail: `${detail}; evicted_keys is ${evictedKeys}`,
    advice: `each eviction pauses new locks for a quarantine, so a full server grants none: ${NOEVICTION}; see docs/servers.md#eviction`,
  };
}

function policyOf({ hidesEviction, maxMemory, maxMemoryPolicy }: InfoFacts): string {
  if (hidesEviction !== true) return `${maxMemoryPolicy} with maxmemory ${mebibytes(maxMemory)}`;
  return maxMemoryPolicy === "noeviction"
    ? "its INFO hides maxmemory-policy"
    : `${maxMemoryPolicy}, and its INFO hides the limit`;
}

export function mebibytes(bytes: number): string {
  return `${(bytes / 1_048_576).toFixed(0)} MiB`;
}
