/** Keeps a command that only guessed its mode from locking on a part of a running quorum, where its lock would exclude no client. */
import { ConfigError } from "../../src/errors.ts";
import { listTermsOf } from "../../src/fleet/lists/list-watch.ts";
import { runningQuorum, type SightedNode } from "../../src/fleet/lists/other-lists.ts";
import { quorumOf } from "../../src/node/majority.ts";
import { resolveOptions, type Settings } from "../../src/options/settings.ts";
import { counted, printable } from "../../src/support/text.ts";
import { guessedMode, lockerOptions, type NodeFlags } from "../flags.ts";
import { isApplication } from "./onlookers.ts";
import { ServerLink } from "./server-link.ts";
import { readServer, type ServerReport } from "./server-report.ts";

/** A command that has waited longer for its lock looks again. A shorter time would cost every run a second connection. */
const FRESH_MS = 2_000;

/**
 * Rejects with `ConfigError` beside such a quorum. Call it before the locker exists, which would record its list. Call the result once the
 * lock is granted: the server may have been down at first, or a quorum may have begun to use it.
 */
export async function checkGuessedMode(flags: NodeFlags): Promise<() => Promise<void>> {
  let readAt = -Infinity;
  const check = async (): Promise<void> => {
    if (guessedMode(flags) === undefined || performance.now() - readAt < FRESH_MS) return;
    if (await refuseBesideQuorum(resolveOptions(lockerOptions(flags)))) readAt = performance.now();
  };
  await check();
  return check;
}

/** False if no server could be read. */
async function refuseBesideQuorum(settings: Settings): Promise<boolean> {
  const inputs = settings.shards[0]?.nodes ?? [];
  const links = inputs.map((input) => new ServerLink(input, settings));
  const nodes: SightedNode[] = links.map(({ name }) => ({ name }));
  const readings = await readMajority(links);
  await Promise.all(links.map((link) => link.close()));
  for (const { index, listed, connectedMs } of readings) {
    const own = { ...listTermsOf(inputs, settings), nodes: nodes.with(index, listed) };
    const other = runningQuorum(own, connectedMs);
    if (other === undefined) continue;
    const quorum = printable(`${other.node} belongs to a quorum that is in use (${other.names?.join(", ")})`);
    throw new ConfigError(
      `${quorum}, and you named ${counted(nodes.length, "node")}, so this lock would not exclude its clients. ` +
        `Give all ${other.size} addresses, or the application's --config. If no client of that quorum locks this key, give --mode ${settings.mode}`,
    );
  }
  return readings.length > 0;
}

interface Reading {
  readonly index: number;
  readonly listed: SightedNode;
  readonly connectedMs: number | "unknown";
}

/** A minority that hangs must not delay the command. */
function readMajority(links: readonly ServerLink[]): Promise<Reading[]> {
  const readings: Reading[] = [];
  return new Promise((resolve, reject) => {
    const all = links.map(async (link, index) => {
      const server = await readServer(link);
      if (server.trouble !== undefined) return;
      readings.push({
        index,
        listed: server.listed,
        connectedMs: await oldestClientMs(link, server, links.length),
      });
      if (readings.length === quorumOf(links.length)) resolve(readings);
    });
    Promise.all(all).then(() => resolve(readings), reject);
  });
}

/** The age of the oldest connection of an application to this database; -Infinity if there is none. */
async function oldestClientMs(
  link: ServerLink,
  { info, listed }: ServerReport,
  named: number,
): Promise<Reading["connectedMs"]> {
  // CLIENT LIST is slow with thousands of connections, and matters only beside a longer list.
  const hasLongerList = listed.sighting?.entries.some(({ nodes }) => nodes.length > named) === true;
  if (!hasLongerList || info.get("connected_clients") === "1") return -Infinity;
  const list = await link.call("CLIENT", "LIST").catch(() => undefined);
  if (typeof list !== "string") return "unknown";
  const database = /^[^/]+\/(\d+)$/.exec(link.name)?.[1] ?? "0";
  return [...list.matchAll(/ name=(\S*) age=(\d+) .* db=(\d+) /g)]
    .filter(([, name = "", , db]) => db === database && isApplication(name))
    .reduce((oldestMs, [, , age]) => Math.max(oldestMs, Number(age) * 1_000), -Infinity);
}
