/** The command line that repeats a run. It goes into reports and CI logs, so it has no password. */
import type { Arguments } from "./command-arguments.ts";

const SECRET_NAME = /PASSWORD|PASSPHRASE|SECRET|TOKEN|AUTHORIZATION|COOKIE|API.?KEY/i;

export function repeatCommand(args: Arguments, name: string): string {
  const { seed, nodes, judgesLocks, file, adapter, limits, program } = args;
  const words = [...(judgesLocks ? ["--compare"] : []), "--seed", seed];
  if (file !== undefined) words.push("--scenarios", file);
  for (const flag of ["config", "only", "minutes", "round", "worker", "check", "topology", "copies"] as const)
    if (args[flag] !== undefined) words.push(`--${flag}`, String(args[flag]));
  words.push(...applicationFlags(args));
  for (const line of adapter) words.push("--adapter", line);
  for (const { text } of limits) words.push("--fail-if", text);
  words.push(
    ...(["modes", "operations", "simulated"] as const).flatMap((flag) => (args[flag] ? [`--${flag}`] : [])),
  );
  // The URLs may carry passwords.
  if (nodes !== undefined) words.push("--nodes", "URLS");
  if (program !== undefined) words.push("--", ...program);
  return [...variables(args), name, ...words.map(forShell)].join(" ");
}

function applicationFlags({ program, worker, timeLimitMs, work }: Arguments): string[] {
  if ((program ?? worker) === undefined) return [];
  const { env = {}, requests = [], headers = [], load } = work;
  return [
    // The faults of an application depend on the time limit. Those of other runs do not.
    ...(timeLimitMs === undefined ? [] : ["--time-limit", `${timeLimitMs / 1_000}s`]),
    ...Object.entries(env).flatMap(([name, value]) => ["--env", `${name}=${masked(name, value)}`]),
    ...requests.flatMap((request) => ["--request", request]),
    ...headers.flatMap((header) => [
      "--header",
      header.replace(
        /^([^:]*):\s*(.*)/s,
        (_, name: string, value: string) => `${name}: ${masked(name, value)}`,
      ),
    ]),
    ...(load === undefined ? [] : ["--load", load]),
  ];
}

/** They decide the topology, TTL and guard of an application or of `--modes`. Chaos replaces the addresses, so these need no credentials. */
function variables({ program, worker, plan }: Arguments): string[] {
  if ((program ?? worker ?? plan) === undefined) return [];
  return Object.entries(process.env)
    .filter(([name, value]) => /^HOLDFAST_\w+$/.test(name) && value && !SECRET_NAME.test(name))
    .map(([name, value = ""]) => `${name}=${forShell(withoutCredentials(value, ""))}`)
    .sort();
}

function masked(name: string, value: string): string {
  return SECRET_NAME.test(name) ? "***" : withoutCredentials(value, "***@");
}

/** A password may contain any character, so each URL of a list loses everything up to its last `@`. */
function withoutCredentials(text: string, mask: string): string {
  const urls = text.split(/(?=\b(?<![+\w])[a-z+]+:\/\/)/i);
  return urls
    .map((url) => url.replace(/:\/\/.*@/s, `://${mask}`).replaceAll(/(password=)[^&\s]*/gi, "$1***"))
    .join("");
}

export function forShell(word: string): string {
  return /^[\w./:,@=-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}
