/** Redis 5 and 6 may reject a write after TIME, unless the script has opted in to the replication of its effects. */
import { expect, test } from "vitest";

import { MARKER_KEY } from "../../../../src/node/key-names.ts";
import { MANDATE_SCRIPT } from "../../../../src/node/scripts.ts";
import { wireOf } from "../../../../src/node/wire/wire.ts";
import { SteppedNode } from "../../support/stepped-node.ts";

const OLD_REDIS = `local redis = setmetatable({ replicate_commands = function() redis.call('PTTL', '') end }, { __index = redis })\n`;

test("a script opts in before it writes", () => {
  const node = new SteppedNode();
  const call = wireOf([2, "record", MARKER_KEY, "incarnation", 0, 0, 0]);
  const commands = node.commandsOf(() => node.state.run(OLD_REDIS + MANDATE_SCRIPT, call, node.nowUs));
  expect(commands).toEqual(["TIME", "PTTL", "MGET", "SET"]);
});
