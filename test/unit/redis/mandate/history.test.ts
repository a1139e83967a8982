/** What the readings under one name show. mandate.test.ts has the consequences for a mandate. */
import { expect, test } from "vitest";

import { ServerHistory } from "../../../../src/redis/mandate/history.ts";

test("P1: a name has led to a new process since its session was dialled", () => {
  const history = new ServerHistory();
  history.noteReading({ runId: "run", replicationId: "id", nodeUs: 9_000_000 }, 2_000);
  expect(history.reachedUs).toBe(7_000_000);
});
