/** The history that the scripts read from each kind of server (G1). */
import { expect, test } from "vitest";

import type { Value } from "../../../../lab/sim/redis/lua.ts";
import { admissionOf } from "../../support/admission.ts";
import { IDS } from "../../support/lua-node.ts";
import { SteppedNode } from "../../support/stepped-node.ts";

const INFO = "cmdstat_info:calls=9";
const ROLES = "cmdstat_replicaof:calls=1 cmdstat_slaveof:calls=2 cmdstat_failover:calls=3";
const CLUSTER_ROLES =
  "cmdstat_cluster|failover:calls=4 cmdstat_cluster|replicate:calls=5 cmdstat_cluster|reset:calls=6";
const RESETS = "cmdstat_config|resetstat:calls=7,usec=70";
/** Redis 6.2 has one count for all subcommands. */
const CONFIGS = "cmdstat_config:calls=8,usec=80";
const MESSAGES = "cluster_stats_messages_sent:50";

test.each<[mode: string, stats: string[], clusterInfo: Value, history: string]>([
  ["standalone", [INFO], "", "0/0/0/-"],
  ["standalone", [INFO, ROLES, CLUSTER_ROLES, RESETS, CONFIGS], "", "1/2/3/calls=7,usec=70"],
  ["standalone", [INFO, CONFIGS], "", "0/0/0/calls=8,usec=80"],
  ["standalone", [ROLES], "", ""],
  ["sentinel", [INFO, ROLES], "", ""],
  ["cluster", [INFO, CONFIGS], MESSAGES, "0/0/0/-/0"],
  ["cluster", [INFO, ROLES, CLUSTER_ROLES, RESETS], `auth-req_sent:2 ${MESSAGES}`, "4/5/6/calls=7,usec=70/2"],
  ["cluster", [INFO], "cluster_state:ok", ""],
  ["cluster", [INFO], { err: "NOPERM" }, ""],
])("a %s server with %j and %j has the history '%s'", (mode, stats, clusterInfo, history) => {
  const node = new SteppedNode();
  const texts: Record<string, Value> = {
    "INFO server": `redis_mode:${mode}\r\nrun_id:${node.server.runId}`,
    "INFO commandstats": stats.join("\r\n"),
    "CLUSTER INFO": clusterInfo,
  };
  node.state.intercept = (words) => texts[words.join(" ")];
  expect(node.state.admit(admissionOf(IDS), node.terms, node.nowUs)).toMatchObject({ marker: { history } });
});
