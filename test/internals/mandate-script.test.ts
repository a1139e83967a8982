/** The MANDATE script on a real server. */
import { expect, test } from "vitest";

import { startNode } from "../../lab/chaos/servers/cluster.ts";
import {
  decodeMandate,
  mandateCall,
  mandateKey,
  type MandateRecord,
  mandateText,
  parseMandate,
  recordMandate,
} from "../../src/redis/mandate/record.ts";
import { argumentsOf } from "../../src/node/wire/commands.ts";
import { markerText } from "../../src/node/marker-text.ts";
import { MANDATE_SCRIPT } from "../../src/node/scripts.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { markerOf } from "../unit/support/markers.ts";

const cleanUp = afterEachTest();

test("the MANDATE Lua script gives the same results as its TypeScript model (P5)", async () => {
  const node = await startNode({});
  cleanUp(() => node.dispose());
  const HOUR_MS = 3_600_000;
  const past = { incarnation: "a", epoch: 1, sinceUs: 1, isFirst: true };
  const future = { ...past, sinceUs: Number.MAX_SAFE_INTEGER, isFirst: false };
  const olds: (MandateRecord | undefined)[] = [undefined, past, future];
  for (const old of olds)
    for (const [incarnation, epoch] of [
      ["a", 1],
      ["a", 2],
      ["b", 1],
    ] as const)
      for (const [clockWindowMs, errorMs, present] of [
        [0, 0, "a"],
        [0, 0, "b"],
        [0, 0, "c"],
        [0, 2 * HOUR_MS],
        [HOUR_MS, 0],
        [HOUR_MS, 2 * HOUR_MS],
        [HOUR_MS, -2 * HOUR_MS],
      ] as const) {
        const before = old === undefined ? "foreign" : mandateText(old);
        await node.cli("SET", mandateKey("name"), before);
        if (present === undefined) await node.cli("DEL", "holdfast:node");
        else
          await node.cli("SET", "holdfast:node", markerText(markerOf("run:id", 0, { incarnation: present })));
        const request = {
          incarnation,
          epoch,
          tauUs: (Date.now() + errorMs) * 1_000,
          clockWindowMs,
        };
        const reply = await node.cli("EVAL", MANDATE_SCRIPT, ...argumentsOf(mandateCall("name", request)));
        const [seconds] = (await node.cli("TIME")) as string[];
        const record = parseMandate(reply);
        const nowUs =
          record !== undefined && record.sinceUs > 1 ? record.sinceUs : Number(seconds) * 1_000_000;
        expect(nowUs).toBeLessThan((Number(seconds) + 1) * 1_000_000);
        expect(decodeMandate(reply)).toEqual(recordMandate(old, request, nowUs));
        expect(await node.cli("GET", mandateKey("name"))).toBe(
          record === undefined ? before : mandateText(keptRecord(old, record, present)),
        );
      }
});

/** What the node stores. A late request for an earlier incarnation leaves the record of the `present` one, which the marker names. */
function keptRecord(
  old: MandateRecord | undefined,
  reply: MandateRecord,
  present: string | undefined,
): MandateRecord {
  return old === undefined || old.incarnation !== present || reply.incarnation === present ? reply : old;
}
