/** `holdfast demo`: runs the demo on servers that it starts itself. */
import { serversUnavailable } from "../../lab/chaos/servers/redis-binary.ts";
import { demo, simulatedDemo } from "../../lab/demo/demo.ts";
import { shown } from "../../src/for-cli.ts";
import type { Command } from "../command.ts";
import { EXIT, UsageError } from "../exit.ts";
import { parsedFlags } from "../flags.ts";

const HELP = `usage: holdfast demo [--simulated]

Starts five Redis servers and two clients of its own, kills servers while a lock
is held, restarts them without their data, and shows what happens to the lock.
Takes 12 s and leaves nothing behind.

The servers run HOLDFAST_REDIS_SERVER, or the first of redis-server and
valkey-server on PATH. Servers that run already are not touched.

  --simulated   simulates the servers, so it needs none; leaves out the failover

exit codes: 0 every promise held; ${EXIT.failed} one was broken; ${EXIT.unreachable} no server program found`;

export const demoCommand: Command = {
  help: HELP,
  run: async (args, out) => {
    const { values, positionals } = parsedFlags(args, { simulated: { type: "boolean" } });
    if (positionals.length > 0) throw new UsageError(`unexpected ${shown(positionals[0])}`);
    const isSimulated = values.simulated === true;
    const obstacle = isSimulated ? undefined : serversUnavailable();
    if (obstacle !== undefined) {
      out.error(`holdfast demo: ${obstacle}. "holdfast demo --simulated" needs no server.`);
      return EXIT.unreachable;
    }
    const isFine = await (isSimulated ? simulatedDemo : demo)(out.line, out.hasColours);
    return isFine ? EXIT.ok : EXIT.failed;
  },
};
