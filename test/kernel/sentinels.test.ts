/** M4: which server behind Sentinel is a successor, and under which name it is dated. */
import { expect, test } from "vitest";

import { BySentinels } from "../../src/mandate/sentinels.ts";
import type { Link } from "../../src/redis/link.ts";
import { LONE } from "./table/server.ts";

function sourceAt(epoch: number | undefined, moveMs = 0) {
  const link = {
    dialler: { sentinels: { primaryName: "locks" } },
    sentinels: epoch === undefined ? undefined : { epoch },
    confirm: async (runId: string) => ({ fault: `not ${runId}` }),
  };
  return new BySentinels(link as unknown as Link, LONE, moveMs);
}

test.each([
  [0, "000", undefined],
  [undefined, "000", undefined],
  [
    0,
    "0a0",
    {
      key: "locks 0",
      epoch: 0,
      needsOwnDate: false,
      hasPredecessor: true,
      handOverMs: 2_000,
      contestMs: 2_000,
    },
  ],
  [
    1,
    "000",
    {
      key: "locks 1",
      epoch: 1,
      needsOwnDate: true,
      hasPredecessor: true,
      handOverMs: 2_000,
      contestMs: 2_000,
    },
  ],
])("at the epoch %s, a server with the earlier replication ID %s succeeds as %j", async (epoch, id, is) => {
  const source = sourceAt(epoch);
  const noted = source.noteReading(new Map([["master_replid2", id]]));
  await expect(noted).resolves.toBeUndefined();
  expect(source.succession).toEqual(is);
});

test("the Sentinels are asked about the process, and their word lasts 2 s less ρ", async () => {
  const source = sourceAt(0);
  expect([await source.confirm("a"), source.lastsMs]).toEqual([{ fault: "not a" }, 1_830]);
});

test("M2: a successor also waits for an address that other clients use", async () => {
  const source = sourceAt(1, 915);
  await source.noteReading(new Map());
  expect(source.succession?.handOverMs).toBe(3_000);
});
