/** The world of the scripted tests, with a count of what its servers were asked. */
import type { SimLockerOptions } from "../../../lab/sim/index.ts";
import { world as plainWorld, type World as PlainWorld } from "../../scripted/support/sim-world.ts";
import { onExecuted } from "./executions.ts";

export {
  client,
  NODE_TIMEOUT_MS,
  ONE_WAY_MS,
  reasonOf,
  ROUND_TRIP_MS,
  timed,
  TTL_MS,
} from "../../scripted/support/sim-world.ts";

export interface World extends PlainWorld {
  /** Counts the requests that the servers executed, by operation and outcome. */
  readonly votes: Map<string, number>;
}

export async function world(names: string, options: SimLockerOptions = {}, nodes = 5): Promise<World> {
  const plain = await plainWorld(names, options, nodes);
  const votes = new Map<string, number>();
  for (const server of plain.simulation.servers) {
    onExecuted(server, ({ request, vote }) => {
      const word = `${request.op} ${vote.kind === "refused" ? vote.reason : vote.kind}`;
      votes.set(word, (votes.get(word) ?? 0) + 1);
    });
  }
  return { ...plain, votes };
}
