/**
 * Earlier releases take a key prefix or a shard name literally, with its quotes and white space. Processes that read it differently use
 * different keys or servers, so they do not exclude each other.
 */
import { printableJson } from "../support/text.ts";
import { plainText, type Variables } from "../support/variables.ts";
import { isObject } from "./checks.ts";

type Options = Readonly<Record<string, unknown>>;

/** `written` is the config file as it stands. `read` has the options that this release derives from the file and `env`. */
export function warningsOnReadings(written: Options, env: Variables, read: Options): string[] {
  const literal = env["HOLDFAST_KEY_PREFIX"] || (written["keyPrefix"] ?? "");
  const shards = isObject(written["shards"]) ? written["shards"] : {};
  const nodePrefixes = [written["nodes"], ...Object.values(shards)]
    .flat()
    .map((node) => isObject(node) && node["keyPrefix"])
    .filter((prefix) => typeof prefix === "string");
  return [
    ...warningIfDifferent(
      "the key prefix (HOLDFAST_KEY_PREFIX or keyPrefix)",
      literal,
      read["keyPrefix"] ?? "",
    ),
    ...Object.keys(shards).flatMap((name) => warningIfDifferent("a shard name", name, name.trim())),
    ...nodePrefixes.flatMap((prefix) =>
      warningIfDifferent("the keyPrefix of a node", prefix, plainText(prefix)),
    ),
  ];
}

function warningIfDifferent(what: string, earlier: unknown, now: unknown): string[] {
  if (earlier === now) return [];
  return [
    `this release reads ${what} as ${printableJson(now)}, but earlier releases read it as ${printableJson(earlier)}. ` +
      "Processes that read it differently do not exclude each other: stop the older ones first. " +
      "Then write it without quotes or white space, which ends this warning",
  ];
}
