/** The variables that lead a user's code to the servers of a scenario: holdfast's own, and those that the user names. */
import { didYouMean } from "../../../src/for-lab.ts";
import type { LockerPlan, Work } from "../definition/scenario.ts";
import type { Access } from "./access.ts";

const PLACEHOLDERS = [
  "redis",
  "redis-host",
  "redis-port",
  "sentinels",
  "sentinel-name",
  "port",
  "copy",
] as const;
type Values = Readonly<Record<(typeof PLACEHOLDERS)[number], string | number | undefined>>;
const BRACED = /\{([\w-]+)\}/g;

/** Undefined for the load tool. */
export type Copy = { readonly number: number; readonly port: number | undefined } | undefined;

/** Options that `locker` lacks keep the user's values. */
export function variablesFor(
  locker: LockerPlan,
  { urls, sentinel }: Access,
  env: Work["env"] = {},
  copy?: Copy,
): Record<string, string> {
  const sentinels = sentinel?.sentinels.map(({ host, port }) => `${host}:${port}`).join(",");
  const nodes = sentinel ? `redis+sentinel://${sentinels}/${sentinel.name}` : urls.join(",");
  // An empty variable counts as unset, and keeps an env file from setting it.
  const options: Record<string, string | number | undefined> = { ...locker, nodes, shards: "" };
  const { hostname, port } = new URL(urls[0] ?? "");
  const values: Values = {
    redis: nodes,
    "redis-host": hostname,
    "redis-port": port,
    sentinels,
    "sentinel-name": sentinel?.name,
    port: copy?.port,
    copy: copy?.number,
  };
  const filled = (text: string) =>
    text.replace(BRACED, (all, name: string) => (isPlaceholder(name) ? String(values[name] ?? "") : all));
  return Object.fromEntries([
    ...Object.entries(options).flatMap(([option, value]) =>
      value === undefined
        ? []
        : [[`HOLDFAST_${option.replaceAll(/[A-Z]/g, "_$&").toUpperCase()}`, String(value)]],
    ),
    ...(copy?.port === undefined ? [] : [["PORT", String(copy.port)]]),
    ...Object.entries(env).map(([name, text]) => [name, filled(text)]),
  ]) as Record<string, string>;
}

/** Those that have a meaning when the servers and copies are gone. */
export function plainVariables(env: Work["env"] = {}): Record<string, string> {
  return Object.fromEntries(Object.entries(env).filter(([, text]) => !bracedIn(text).some(isPlaceholder)));
}

/** Other words in braces stay as they are, since they may be hash tags. Only a near miss is taken for a typo. */
export function placeholderObjection(text: string): string | undefined {
  const hintFor = (name: string) => (isPlaceholder(name) ? "" : didYouMean(name, PLACEHOLDERS));
  const typo = bracedIn(text).find((name) => hintFor(name) !== "");
  return typo && `has the unknown placeholder {${typo}}${hintFor(typo)}`;
}

function bracedIn(text: string): string[] {
  return [...text.matchAll(BRACED)].map(([, name = ""]) => name);
}

function isPlaceholder(name: string): name is keyof Values {
  return (PLACEHOLDERS as readonly string[]).includes(name);
}
