/** Simulated servers lack the record of their clients (list-record.ts). */
import type { SimServer } from "../../lab/sim/server.ts";
import { LISTS_KEY } from "../../src/redis/mandate/record.ts";

/** Makes the server keep that record until it restarts. */
export function storeRecord(server: SimServer): void {
  const execute = server.execute.bind(server);
  const lines = new Map<string | undefined, string>();
  let { starts } = server;
  const read = (key: string | number) => {
    if (key === LISTS_KEY) return [...lines.values()].join("\n") || null;
    return (execute("MGET", [key]) as { value: unknown[] }).value[0];
  };
  server.execute = (command, args) => {
    if (starts !== server.starts) lines.clear();
    ({ starts } = server);
    if (!args.includes(LISTS_KEY)) return execute(command, args);
    if (command === "MGET") return { value: args.map(read) };
    for (const line of String(args.at(-1)).split("\n").toReversed()) lines.set(line.split("\t")[0], line);
    return { value: null };
  };
}
