/** The names of environment variables, and a warning for misspelt ones. */
import { warn } from "../callbacks.ts";
import { printable } from "../text.ts";
import { variable, type Variables } from "../variables.ts";
import { OPTIONS } from "./settings.ts";
import { nearest } from "./suggestion.ts";

const PREFIX = "HOLDFAST_";

type Option = keyof typeof OPTIONS;

export const VARIABLES: readonly (readonly [Option, string])[] = (Object.keys(OPTIONS) as Option[])
  .filter((option) => OPTIONS[option] !== "code")
  .map((option) => [option, PREFIX + option.replaceAll(/[A-Z]/g, "_$&").toUpperCase()]);

const SETTINGS: readonly string[] = ["CONFIG", ...VARIABLES.map(([, name]) => name.slice(PREFIX.length))];

/** Read elsewhere, or set by `holdfast run` and `holdfast lead`. */
const OTHERS = "DEBUG SERVE_TOKEN REDIS_SERVER KEY FENCE HOLDER OUTER_HOLDERS TERM CLOCK_FILE".split(" ");

/** Kubernetes injects these for a service named holdfast. */
const OF_SERVICE = /(?:^|_)(?:SERVICE_HOST|SERVICE_PORT(?:_.+)?|PORT(?:_\d+_(?:TCP|UDP|SCTP)(?:_.+)?)?)$/;

const warned = new Set<string>();

/** Warns once per variable: a misspelt key prefix would silently break exclusion. */
export function warnOfUnknown(env: Variables): void {
  for (const name of Object.keys(env)) {
    const [, prefix, own = ""] = /^\uFEFF?(HOLDFAST[_-])(.*)$/i.exec(name) ?? [];
    if (prefix === undefined || (prefix === PREFIX && isKnown(own))) continue;
    if (warned.has(name) || variable(name, env) === undefined) continue;
    warned.add(name);
    const meant = nearest(own, SETTINGS);
    const names = (meant === undefined ? SETTINGS : [meant]).map((each) => PREFIX + each).join(", ");
    const advice = meant === undefined ? `valid names are ${names}` : `did you mean ${names}?`;
    warn(
      `the environment variable ${printable(name)} is unknown and has no effect; ${advice}`,
      "HOLDFAST_VARIABLE",
    );
  }
}

function isKnown(name: string): boolean {
  return SETTINGS.includes(name) || OTHERS.includes(name) || OF_SERVICE.test(name);
}
