/** Reads a locker's options from a JSON file and from environment variables, which take precedence. */
import { existsSync } from "node:fs";

import { warnOfUnknownOptions } from "../call-forms.ts";
import { ConfigError } from "../errors.ts";
import { messageOf, shown, shownName } from "../support/text.ts";
import { addressesIn } from "../redis/address/redis-url.ts";
import { flagIn, plainText, variable as valueOf, type Variables } from "../support/variables.ts";
import { warnOnce } from "../support/warn-once.ts";
import { isObject } from "./checks.ts";
import { dataInFile, numberIn, withTexts } from "./data-file.ts";
import type { LockerOptions } from "./options.ts";
import { OPTIONS, resolveOptions } from "./settings.ts";
import { checkNames, VARIABLES } from "./variable-names.ts";

/** Where `loadConfig` reads the options. */
export interface ConfigSources {
  /** Path of a JSON file with `LockerOptions`; default the value of `HOLDFAST_CONFIG`, or no file. */
  readonly file?: string | undefined;
  /** The environment variables; default `process.env`. */
  readonly env?: Readonly<Record<string, string | undefined>> | undefined;
}

/** Each returns undefined for text that it cannot parse. */
const PARSERS: Readonly<Record<string, (text: string, place: string) => unknown>> = {
  word: (text) => text.toLowerCase(),
  addresses: addressesIn,
  shards: parseShards,
  number: numberIn,
  flag: flagIn,
  text: (text) => text,
};

/** Reads and checks options for `createLocker`. Variables override the file. Throws `ConfigError` or `OptionRangeError`. */
export function loadConfig(sources: ConfigSources = {}): LockerOptions {
  warnOfUnknownOptions("loadConfig", sources, ["file", "env"]);
  return configOf(sources, (message) => warnOnce("HOLDFAST_VARIABLE", message, message));
}

/** `loadConfig`, with its warnings passed to `onWarning`. */
function configOf(
  { file, env = process.env }: ConfigSources,
  onWarning: (message: string) => void,
): LockerOptions {
  for (const message of checkNames(env)) onWarning(message);
  const path = file ?? valueOf("HOLDFAST_CONFIG", env);
  const options = path === undefined ? {} : optionsInFile(path);
  const given = optionsInVariables(env);
  // The two are mutually exclusive, so either variable replaces both.
  if (given["nodes"] !== undefined || given["shards"] !== undefined) {
    delete options["nodes"];
    delete options["shards"];
  }
  Object.assign(options, given);
  if (options["mode"] === undefined) {
    throw new ConfigError(
      "no mode: set HOLDFAST_MODE to quorum, single, cluster or memory, or name a config file (HOLDFAST_CONFIG)",
    );
  }
  resolveOptions(options as unknown as LockerOptions);
  return options as unknown as LockerOptions;
}

/** Errors never quote the file, which may contain passwords. */
function objectInFile(path: string): Record<string, unknown> {
  if (path.includes("://") && !path.startsWith("file:"))
    throw new ConfigError(
      "the config file must be a path, got a URL; the addresses of servers belong in HOLDFAST_NODES",
    );
  const data = readConfigFile(path);
  if (!isObject(data) || Array.isArray(data)) {
    const kind = typeof data === "string" ? "a string" : shown(data);
    throw new ConfigError(`config file ${shownPath(path)} must hold one JSON object, got ${kind}`);
  }
  return data;
}

function optionsInFile(path: string): Record<string, unknown> {
  const options: Record<string, unknown> = {};
  for (const [name, value] of Object.entries(objectInFile(path))) {
    const plain = name.trim().toLowerCase();
    const option = Object.keys(OPTIONS).find((each) => each.toLowerCase() === plain) ?? name;
    if (Object.hasOwn(options, option))
      throw new ConfigError(`config file ${shownPath(path)} has ${option} twice, in different letter case`);
    const meant = parseFileValue(value, option);
    if (meant !== undefined) options[option] = meant;
  }
  return options;
}

function readConfigFile(path: string): unknown {
  try {
    return dataInFile(path);
  } catch (error) {
    // Node's error repeats the path, which may be the config itself or a connection string.
    const isMasked = shownPath(path) !== shownName(path);
    const reason = isMasked ? "there is no such file" : messageOf(error);
    throw new ConfigError(
      `config file ${shownPath(path)} cannot be read: ${reason}`,
      isMasked ? {} : { cause: error },
    );
  }
}

/** The name of a file that exists is no secret. */
function shownPath(path: string): string {
  return existsSync(path) ? shownName(path) : shown(path);
}

/** Parses strings like variables. Anything unparsable is left for `resolveOptions` to reject. */
function parseFileValue(value: unknown, option: string): unknown {
  const kind = (OPTIONS as Readonly<Record<string, string>>)[option] ?? "";
  if (typeof value === "string") {
    const text = plainText(checkLength(value, option));
    return text === "" ? undefined : (PARSERS[kind]?.(text, option) ?? value);
  }
  if (kind === "addresses") return nodesIn(value);
  if (kind === "shards" && isObject(value) && !Array.isArray(value))
    return Object.fromEntries(Object.entries(value).map(([name, nodes]) => [name.trim(), nodesIn(nodes)]));
  // Delays of `retry`.
  return kind === "code" ? withTexts(value, (text) => numberIn(plainText(text)) ?? text) : value;
}

/** Room for 15 URLs with tokens as passwords. Splitting a much longer text into addresses can take minutes. */
const TEXT_LENGTH_MAX = 32_768;

function checkLength(text: string, what: string): string {
  if (text.length <= TEXT_LENGTH_MAX) return text;
  throw new ConfigError(
    `${what} in a config file must have at most ${TEXT_LENGTH_MAX} characters, got ${text.length}`,
  );
}

function nodesIn(nodes: unknown): unknown {
  if (typeof nodes === "string") return addressesIn(checkLength(nodes, "an address"));
  return Array.isArray(nodes) ? nodes.flatMap((node) => addressOf(node)) : nodes;
}

/** Keeps an empty address so that it is rejected: dropping it would shrink the quorum. */
function addressOf(node: unknown): unknown {
  if (typeof node !== "string") return withTexts(node, ioredisOptionIn);
  const addresses = addressesIn(checkLength(node, "an address"));
  return addresses.length === 0 ? node : addresses;
}

function ioredisOptionIn(text: string, field: string): unknown {
  if (/pass|user/i.test(field)) return text; // Credentials may contain any character.
  const plain = plainText(text);
  return ["port", "db", "family"].includes(field) ? (numberIn(plain) ?? plain) : plain;
}

/** A trailing comment, which docker, systemd and Kubernetes keep. One containing @ may be part of a password. */
const COMMENT = /(?<=^|\s)#[^@\r\n]*$/gm;

function optionsInVariables(env: Variables): Record<string, unknown> {
  const options: Record<string, unknown> = {};
  for (const [option, variable] of VARIABLES) {
    const kind = OPTIONS[option];
    const whole = valueOf(variable, env) ?? "";
    const text = kind === "text" ? whole : whole.replaceAll(COMMENT, "").trim();
    if (text === "") continue;
    if (text.includes("\uFFFD"))
      throw new ConfigError(`${variable} is not valid UTF-8: save the env file as UTF-8`);
    if (option === "keyPrefix") refuseAmbiguous(text, variable);
    const value = PARSERS[kind]?.(text, variable);
    if (value === undefined)
      throw new ConfigError(
        `${variable} must be ${kind === "flag" ? "true or false" : "a number"}, got ${shown(text)}`,
      );
    options[option] = value;
  }
  return options;
}

/** Tools that read one env file differently would get different prefixes, and their locks would not exclude each other. */
function refuseAmbiguous(prefix: string, variable: string): void {
  if (!/^["'`]|["'`]$|\s#|^#\s|\$[({]|\$[A-Z][A-Z_]/.test(prefix)) return;
  // An open quote swallows the next lines of an env file, which may hold passwords.
  throw new ConfigError(
    `${variable} must have no quote at one end only, no comment and no $NAME or \${…}, which shells and docker read differently, got ${shownName(prefix.replace(/\n.*/s, "…"))}; ` +
      "if the keys really begin like this, give keyPrefix in the config file",
  );
}

const ADDRESS = String.raw`\s*=\s*(?=["']?(?:[a-z][a-z0-9+.-]*://|/(?![^\s,;]*@)))`;
/** Matches `name=` only before an address, because passwords may contain any separator. */
const SHARD = new RegExp(
  String.raw`(?:^|[;\r\n])[\s,;]*([^;=\r\n]+?)${ADDRESS}|[\s,]+([^\s,;=]+)${ADDRESS}`,
  "gi",
);

function parseShards(value: string, variable: string): Record<string, string[]> {
  const shards: Record<string, string[]> = {};
  const starts = [...value.matchAll(SHARD)];
  // The message omits the value, which may contain a password.
  if (starts[0]?.index !== 0)
    throw new ConfigError(`${variable} must be a list of name=URL,URL;name=URL,URL`);
  for (const [index, start] of starts.entries()) {
    const name = (start[1] ?? start[2] ?? "").trim();
    if (Object.hasOwn(shards, name))
      throw new ConfigError(`${variable} names the shard ${shownName(name)} twice`);
    shards[name] = addressesIn(value.slice(start.index + start[0].length, starts[index + 1]?.index));
  }
  return shards;
}
