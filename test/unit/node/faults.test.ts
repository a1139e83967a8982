/** Only a request that was sent may have left a lock, which the client must then release (C5). */
import { expect, test } from "vitest";

import { failed, notAsked } from "../../../src/node/faults.ts";

test("a request that failed was sent, and one to a node that was not asked wasn't", () => {
  expect([failed("error"), notAsked("backlog", "full")]).toMatchObject([{ sent: true }, { sent: false }]);
});
