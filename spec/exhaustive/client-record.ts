/** Simulated servers lack the record of their clients (list-record.ts). */
import type { SimServer } from "../../lab/sim/server.ts";
import { LISTS_KEY } from "../../src/redis/mandate/record.ts";

/** Makes the server keep that record until it restarts. Returns its lines, by id. */
export function storeRecord(server: SimServer): Map<string, string> {
  const execute = server.execute.bind(server);
  const lines = new Map<string, string>();
  let { starts } = server;
  const read = (key: string | number) => {
    if (key === LISTS_KEY) return [...lines.values()].join("\n") || null;
    return (execute("MGET", [key]) as { value: unknown[] }).value[0];
  };
  const write = (text = "", sameNodes?: string, conditions = ""): number | null => {
    const judged = conditions.split("\n");
    const entries = [...lines].filter(([id]) => sameNodes !== undefined && id.startsWith("[["));
    const dropped = entries.filter(([id, line]) =>
      judged.includes(`${id}\t${/"lastUs":(\d+)/.exec(line)?.[1]}`),
    );
    const kept = entries.filter((entry) => !dropped.includes(entry));
    if (!kept.every(([id]) => judged.includes(id) || id.startsWith(String(sameNodes)))) return null;
    for (const [id] of dropped) lines.delete(id);
    for (const line of text.replaceAll("\x01", String(server.nowUs())).split("\n").toReversed())
      lines.set(line.slice(0, line.indexOf("\t")), line);
    return server.nowUs();
  };
  server.execute = (command, args) => {
    if (starts !== server.starts) lines.clear();
    ({ starts } = server);
    if (!args.includes(LISTS_KEY)) return execute(command, args);
    return { value: command === "MGET" ? args.map(read) : write(...(args.slice(3) as string[])) };
  };
  return lines;
}
