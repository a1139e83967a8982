/** The names of environment variables, and warnings for misspelt and mangled ones. */
import { intendedName, plainText, variable, type Variables } from "../support/variables.ts";
import { OPTIONS } from "./settings.ts";
import { nearest } from "./suggestion.ts";

const PREFIX = "HOLDFAST_";
const BYTE_ORDER_MARK = "\uFEFF";

type Option = keyof typeof OPTIONS;

export const VARIABLES: readonly (readonly [Option, string])[] = (Object.keys(OPTIONS) as Option[])
  .filter((option) => OPTIONS[option] !== "code")
  .map((option) => [option, PREFIX + option.replaceAll(/[A-Z]/g, "_$&").toUpperCase()]);

const SETTINGS: readonly string[] = ["CONFIG", ...VARIABLES.map(([, name]) => name.slice(PREFIX.length))];

/** Read elsewhere, or set by `holdfast run` and `holdfast lead`. */
const OTHER_NAMES = "DEBUG SERVE_TOKEN REDIS_SERVER KEY FENCE HOLDER OUTER_HOLDERS TERM CLOCK_FILE".split(
  " ",
);

/** Kubernetes injects these for a service named holdfast. */
const KUBERNETES_SERVICE_NAME =
  /(?:^|_)(?:SERVICE_HOST|SERVICE_PORT(?:_.+)?|PORT(?:_\d+_(?:TCP|UDP|SCTP)(?:_.+)?)?)$/;

/** An assignment that an env file's parser took for part of another variable: after an open quote, or without its `=`. */
const SWALLOWED = new RegExp(String.raw`(?:^|\n)[ \t]*(?:export |set )?${PREFIX}([A-Z_]+)[ \t]*[=:\n]`, "g");

/** A misspelt or lost key prefix would silently break exclusion. Warnings never quote values, or the lines that a mangled name includes. */
export function warningsOnNames(env: Variables): string[] {
  return Object.entries(env).flatMap(([given, value = ""]) => [
    ...swallowedAssignmentWarnings(given, value, env),
    ...(plainText(value) === "" ? [] : faultsOfName(given, env)),
  ]);
}

function faultsOfName(given: string, env: Variables): string[] {
  const name = intendedName(given);
  const [, prefix, own = ""] = /^(HOLDFAST[_-])(.*)$/i.exec(name) ?? [];
  if (prefix === undefined) return [];
  if (prefix !== PREFIX || !isKnown(own)) return [unknownNameWarning(name, own)];
  return given === name || given === BYTE_ORDER_MARK + name
    ? []
    : [mangledNameWarning(name, env[name] === undefined)];
}

function unknownNameWarning(name: string, own: string): string {
  const meant = nearest(own, SETTINGS);
  const names = (meant === undefined ? SETTINGS : [meant]).map((each) => PREFIX + each).join(", ");
  const advice = meant === undefined ? `valid names are ${names}` : `did you mean ${names}?`;
  // Without its `=`, a line of an env file becomes a name that includes the value.
  return `the environment variable ${name.replace(/[^\w.-].*/s, "…")} is unknown and has no effect; ${advice}`;
}

function mangledNameWarning(name: string, isUsed: boolean): string {
  const effect = isUsed
    ? "This release uses it anyway, but earlier releases ignore it"
    : "It has no effect, because the variable is also set under its proper name";
  return (
    `the name of the environment variable ${name} includes white space or the lines above it, as Node 20's --env-file reads them. ` +
    `${effect}. In the env file, remove the indentation from its line, and from the comments and blank lines above it`
  );
}

function swallowedAssignmentWarnings(given: string, value: string, env: Variables): string[] {
  const name = intendedName(given);
  return [...`${given}=${value}`.matchAll(SWALLOWED)]
    .map(([, own = ""]) => own)
    .filter((own) => SETTINGS.includes(own) && name !== PREFIX + own && !variable(PREFIX + own, env))
    .map(
      (own) =>
        `${PREFIX + own} is not set, but appears inside another environment variable, where it has no effect. ` +
        "In the env file, write it as NAME=value, and close any quote on the lines above it",
    );
}

function isKnown(name: string): boolean {
  return SETTINGS.includes(name) || OTHER_NAMES.includes(name) || KUBERNETES_SERVICE_NAME.test(name);
}
