/** P6: the counts of replicas get from a server's INFO to the rule for refused probes. */
import { expect, test } from "vitest";

import { VirtualClock } from "../../../../lab/sim/virtual-clock.ts";
import { readServerInfo } from "../../../../src/fleet/guard/server-info.ts";
import type { Confirmation } from "../../../../src/redis/mandate/authority.ts";
import { Mandate } from "../../../../src/redis/mandate/mandate.ts";
import type { Reader } from "../../../../src/redis/reader.ts";
import { infoOf, safetyOf } from "../../support/guarded-nodes.ts";
import { markerOf } from "../../support/markers.ts";

test("a reading says how many replicas have left", async () => {
  const INFO = "sync_full:4\r\nsync_partial_ok:2\r\nconnected_slaves:1";
  const replies: Record<string, unknown> = { INFO, TIME: [0, 1], MGET: [null] };
  const read: Reader["read"] = ({ ask }) => ask({ call: async (command) => replies[command] });
  expect(await readServerInfo({ read }, new VirtualClock(), "marker")).toMatchObject({ departedReplicas: 5 });
});

test.each([
  [0, true],
  [1, false],
])(
  "if a reading showed %d replicas and none is online now, a refused probe confirms the server: %s",
  async (replicas, isConfirmed) => {
    const clock = new VirtualClock();
    const marker = markerOf("run:id", 0, { declared: "init" });
    let [reply, refusals] = [{ epoch: 0 } as Confirmation, 0];
    const counts = "sync_full:0\nsync_partial_ok:0\nconnected_slaves:0\nmaster_repl_offset:0";
    const authority = { kind: "address", confirm: async () => reply, reachedAgoMs: () => 0 } as const;
    const call = async () => `rejected_connections:${++refusals}\n${counts}`;
    const mandate = new Mandate({ session: 1, authority, call }, safetyOf({}), clock, () => {});
    mandate.noteReading(infoOf({ replicas, departedReplicas: 0 }));
    await mandate.renew("run", marker);
    reply = { fault: "full", refusal: "connection" };
    const [result] = await Promise.all([mandate.renew("run", marker), clock.advance(2_000)]);
    expect(result).toBe(isConfirmed);
  },
);
