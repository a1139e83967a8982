/** The names of environment variables. A setting under a misspelt or mangled name has no effect, so it is reported. */
import leven from "leven";

import { ConfigError } from "../errors.ts";
import { plainText, variable, type Variables } from "../support/variables.ts";
import { OPTIONS } from "./settings.ts";
import { nearest } from "./suggestion.ts";

const PREFIX = "HOLDFAST_";

type Option = keyof typeof OPTIONS;

export const VARIABLES: readonly (readonly [Option, string])[] = (Object.keys(OPTIONS) as Option[])
  .filter((option) => OPTIONS[option] !== "code")
  .map((option) => [option, PREFIX + option.replaceAll(/[A-Z]/g, "_$&").toUpperCase()]);

const SETTINGS: readonly string[] = [
  "CONFIG",
  "SERVE_TOKEN",
  ...VARIABLES.map(([, name]) => name.slice(PREFIX.length)),
];

/** Read elsewhere, or set by `holdfast run` and `holdfast lead`. */
const OTHER_NAMES = "DEBUG DEFAULT_GUARD REDIS_SERVER KEY FENCE HOLDER OUTER_HOLDERS TERM CLOCK_FILE".split(
  " ",
);

/** Kubernetes injects these for a service named holdfast. */
const KUBERNETES_SERVICE_NAME =
  /(?:^|_)(?:SERVICE_HOST|SERVICE_PORT(?:_.+)?|PORT(?:_\d+_(?:TCP|UDP|SCTP)(?:_.+)?)?)$/;

/** Without one of these, locks still exclude each other. Every other setting counts as a safety setting. */
const HARMLESS =
  "OWNER WAIT_MS NOTIFY UNREF REENTRANT AWAIT_RELEASE QUEUE_LENGTH_MAX NODE_TIMEOUT_MS CONNECT_TIMEOUT_MS".split(
    " ",
  );

/** The name that begins a line of an env file. A line that is commented out has none. */
const NAME_IN_LINE = /^\s*(?:export\s+|set\s+)?([\w.-]+)/;

interface Fault {
  /** The setting that has no effect, if it is known. */
  readonly meant: string | undefined;
  readonly message: string;
}

/** Throws `ConfigError` if a safety setting would be dropped, and returns warnings about the rest. No message quotes a value. */
export function checkNames(env: Variables): string[] {
  // Node keeps nothing of such a file but a name that begins with its byte-order mark.
  if (Object.keys(env).some((name) => name.startsWith("\uFFFD\uFFFD")))
    throw new ConfigError(
      "an env file in UTF-16 was loaded, and none of its variables is set: save it as UTF-8",
    );
  const faults = Object.entries(env).flatMap(([name, value = ""]) => [
    ...(plainText(value) === "" && !name.includes("\n") ? [] : faultsOfName(name)),
    ...faultsOfValue(name, value, env),
  ]);
  const errors = faults.filter(({ meant }) => meant !== undefined && !HARMLESS.includes(meant));
  if (errors.length > 0) throw new ConfigError(errors.map(({ message }) => message).join("\n"));
  return faults.map(({ message }) => message);
}

/** Node's `--env-file` makes a byte-order mark part of a name, and other loaders indentation or the lines above. */
function faultsOfName(given: string): Fault[] {
  return given.split("\n").flatMap((line) => {
    const name = NAME_IN_LINE.exec(line)?.[1] ?? "";
    const own = withoutPrefix(name);
    if (own === undefined || (name === PREFIX + own && isOther(own))) return [];
    if (name !== PREFIX + own || !SETTINGS.includes(own)) return [unknownName(name, own)];
    if (name === given) return [];
    const message =
      `the environment variable ${name} has no effect, because its name includes a byte-order mark, white space or other text. ` +
      "Save the env file as UTF-8 without that mark, write NAME=value, and indent no line, not even a comment or a blank one";
    return [{ meant: own, message }];
  });
}

/** An env file's next lines become part of a value after an open quote, and in Node if they end with a bare carriage return. */
function faultsOfValue(name: string, value: string, env: Variables): Fault[] {
  const assignment = name.startsWith(PREFIX)
    ? /HOLDFAST_(\w+)=/g
    : /[\r\n][ \t]*(?:export )?HOLDFAST_(\w+)[ \t]*=/g;
  return [...value.matchAll(assignment)]
    .map(([, own = ""]) => own)
    .filter((own) => SETTINGS.includes(own) && variable(PREFIX + own, env) === undefined)
    .map((own) => ({
      meant: own,
      message:
        `${PREFIX + own} is not set, but appears inside the value of ${/[\w.-]*$/.exec(name)?.[0]}, where it has no effect. ` +
        "In the env file, close any quote on the lines above it, and end each line with LF or CRLF",
    }));
}

/** Undefined unless the name begins with HOLDFAST, give or take its case and two letters. */
function withoutPrefix(name: string): string | undefined {
  const [, prefix = "", own] = /^(hold[_-]?fast|[a-z]+)[_.-]*(.+)$/i.exec(name) ?? [];
  return leven(prefix.toUpperCase(), "HOLDFAST") <= 2 ? own : undefined;
}

function unknownName(name: string, own: string): Fault {
  const meant = nearest(own, SETTINGS) ?? nearest(own, ["DEFAULT_GUARD"]);
  const names = (meant === undefined ? SETTINGS : [meant]).map((each) => PREFIX + each).join(", ");
  const advice = meant === undefined ? `valid names are ${names}` : `did you mean ${names}?`;
  return { meant, message: `the environment variable ${name} is unknown and has no effect; ${advice}` };
}

function isOther(own: string): boolean {
  return OTHER_NAMES.includes(own) || KUBERNETES_SERVICE_NAME.test(own);
}
