/**
 * L8 to the turn, which needs to know each key's open time (Q10).
 *
 * @module-tag slow
 */
import { starvedCalls } from "../../../lab/history/overtaking.ts";
import { runTurns } from "../../../lab/sim/turns.ts";
import { testTurns } from "../../scripted/support/turns.ts";
import { watchOpenTimes } from "../support/claims.ts";

testTurns({
  starvedCalls,
  runTurns: async (plan) => {
    const holders = new Set<string | undefined>();
    const calls = await runTurns(plan, ({ servers }) =>
      servers.forEach((server) => watchOpenTimes(server, holders)),
    );
    return calls.map((call) => ({ ...call, isInOpenTime: holders.has(call.holder) }));
  },
});
