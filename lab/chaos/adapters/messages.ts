/** The adapter protocol, which lets a lock in any language be tested: JSON lines on standard input and output (docs/fault-injection.md#adapters). */
import { isObject } from "../definition/rules.ts";
import type { SentinelOptions } from "../servers/sentinels.ts";

export const PROTOCOL = 1;

const ABILITIES = ["extend", "keep", "loss", "fence", "quorum", "sentinel", "work"] as const;
export type Ability = (typeof ABILITIES)[number];

export interface Greeting {
  readonly servers: readonly string[];
  /** Present if the client must ask Sentinels which of the servers is the primary. */
  readonly sentinel?: SentinelOptions | undefined;
  /** `c1`, `c2` … */
  readonly client?: string;
  /** URL of the fenced resource. */
  readonly resource?: string;
  /** The servers were started for this run, so no lock is outstanding on them. */
  readonly fresh?: boolean;
}

type LockTerms = Readonly<{ key: string; ttlMs: number; waitMs: number }>;

/** Without the `id`, which the referee adds. */
export type Request =
  | ({ readonly do: "hello"; readonly protocol: number } & Greeting)
  | ({ readonly do: "work" } & LockTerms)
  | { readonly do: "clock" }
  /** Only for the built-in adapter. */
  | { readonly do: "probe"; readonly key: string }
  | ({ readonly do: "acquire"; readonly keep: boolean } & LockTerms)
  | { readonly do: "extend"; readonly ttlMs: number }
  | { readonly do: "release" };

export interface Reply {
  readonly id: number;
  /** When the library returned, in ms on the adapter's monotonic clock. */
  readonly at: number;
  readonly ok?: boolean;
  readonly why?: string;
  /** The expiry that the library reports, on the same clock. */
  readonly until?: number;
  readonly fence?: number;
  /** Only of the built-in adapter: how long the library took, without the way between the processes. */
  readonly tookMs?: number;
}

export interface Hello extends Reply {
  readonly name: string;
  readonly version: string;
  readonly can: readonly Ability[];
  /** The name of the lock's key on a server; `{key}` stands for the key. */
  readonly redisKey?: string;
  /** The number of servers that the lock was written for. */
  readonly servers?: number;
}

const EVENTS: readonly unknown[] = ["lost", "holds", "done"];

/** Sent unasked. `lost`: the library reported a loss. `holds`, `done`: a worker begins and ends its work under a lock. */
export interface Notice extends Omit<Reply, "id"> {
  readonly event: "lost" | "holds" | "done";
}

export type Message = { readonly reply: Reply } | { readonly notice: Notice } | { readonly problem: string };

type Fields = Readonly<Record<string, unknown>>;

const SHOWN_CHARACTERS = 80;

/** Returns the parsed message, or a description of what is wrong with the line. */
export function messageIn(line: string): Message {
  const fields = objectIn(line);
  if (fields === undefined)
    return {
      problem: `this line on standard output is not a JSON object: ${quoted(line)}. Write logs to standard error.`,
    };
  if (!Number.isFinite(fields["at"]))
    return { problem: `"at" must be a number of milliseconds, in ${quoted(line)}` };
  if (EVENTS.includes(fields["event"])) return { notice: fields as unknown as Notice };
  if ("event" in fields) return { problem: `the events are "lost", "holds" and "done", got ${quoted(line)}` };
  return typeof fields["id"] === "number"
    ? { reply: fields as unknown as Reply }
    : { problem: `a reply needs the "id" of its request, in ${quoted(line)}` };
}

export function problemsOfHello(reply: Reply): string[] {
  const { name, version, can, redisKey, servers = 1 } = reply as Reply & Fields;
  const problems: string[] = [];
  if (!isText(name)) problems.push('"name" must be the name of the library');
  if (!isText(version)) problems.push('"version" must be the version of the library, as text');
  if (!Array.isArray(can)) problems.push('"can" must be a list of abilities, such as ["extend"] or []');
  else
    for (const ability of can.filter((each) => !ABILITIES.includes(each as Ability)))
      problems.push(
        `"can" has ${JSON.stringify(ability)}, which is not an ability; these are: ${ABILITIES.join(", ")}`,
      );
  if (!Number.isInteger(servers) || Number(servers) < 1 || Number(servers) > 15)
    problems.push('"servers" must be a whole number from 1 to 15');
  if (redisKey !== undefined && !(isText(redisKey) && redisKey.includes("{key}")))
    problems.push('"redisKey" must have {key} in it, such as "lock:{key}"');
  return problems;
}

/** Validates a reply to acquire, extend or release. */
export function problemsOfAnswer({ ok, why, until, fence }: Reply): string[] {
  const problems: string[] = [];
  if (typeof ok !== "boolean") problems.push('"ok" must be true or false');
  if (ok === false && !isText(why)) problems.push('an answer with "ok": false needs "why", in words');
  if (until !== undefined && !Number.isFinite(until))
    problems.push('"until" must be a number of milliseconds');
  if (fence !== undefined && !Number.isFinite(fence)) problems.push('"fence" must be a number');
  return problems;
}

function objectIn(line: string): Fields | undefined {
  try {
    const value: unknown = JSON.parse(line);
    return isObject(value) ? value : undefined;
  } catch {
    return undefined;
  }
}

function isText(value: unknown): value is string {
  return typeof value === "string" && value !== "";
}

function quoted(line: string): string {
  return JSON.stringify(line.length > SHOWN_CHARACTERS ? `${line.slice(0, SHOWN_CHARACTERS)}…` : line);
}
