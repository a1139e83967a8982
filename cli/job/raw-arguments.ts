/**
 * Passes on arguments and variables that are not UTF-8, such as Latin-1 file names. Node replaces invalid bytes with U+FFFD and
 * can only spawn with UTF-8, so the original bytes are read from /proc and passed through a shell.
 */
import { readFileSync } from "node:fs";

type Command = readonly [program: string, args: readonly string[]];

const REPLACEMENT_CHARACTER = "\uFFFD";
const VARIABLE_NAME = /^[A-Za-z_]\w*$/;

/** Wraps the command in a shell only if an argument or a variable needs it. */
export function withOriginalBytes(program: string, args: readonly string[]): Command {
  const words = [program, ...args];
  const rawWords = readRawEntries("cmdline").slice(-words.length);
  const variables = readRawEntries("environ").flatMap((raw) => {
    const [name = "", value = ""] = /^([^=]*)=([^]*)$/.exec(raw)?.slice(1) ?? [];
    return isInvalidUtf8(value) && VARIABLE_NAME.test(name)
      ? [`${shellAssignment(value)}; export ${name}="\${holdfast_word%.}"`]
      : [];
  });
  const matchesCmdline = words.every((word, index) => decodeUtf8(rawWords[index] ?? "") === word);
  const hasInvalidUtf8 = matchesCmdline && rawWords.some(isInvalidUtf8);
  if (!hasInvalidUtf8 && variables.length === 0) return [program, args];
  const given = hasInvalidUtf8 ? rawWords : words.map((word) => Buffer.from(word).toString("latin1"));
  const list = given.map((word) => `${shellAssignment(word)}; set -- "$@" "\${holdfast_word%.}"`);
  return ["/bin/sh", ["-c", [...variables, ...list, 'exec "$@"'].join("\n")]];
}

/** The raw entries, one character per byte. Empty if all are UTF-8, or without /proc. */
function readRawEntries(file: "cmdline" | "environ"): string[] {
  const hasInvalidUtf8 = [...process.argv, ...Object.values(process.env)].some((text) =>
    text?.includes(REPLACEMENT_CHARACTER),
  );
  if (!hasInvalidUtf8) return [];
  try {
    return readFileSync(`/proc/self/${file}`, "latin1").split("\0").slice(0, -1);
  } catch {
    return [];
  }
}

function decodeUtf8(raw: string): string {
  return Buffer.from(raw, "latin1").toString();
}

function isInvalidUtf8(raw: string): boolean {
  return Buffer.from(decodeUtf8(raw)).toString("latin1") !== raw;
}

/** The dot protects trailing newlines, which `$(…)` would strip. */
function shellAssignment(raw: string): string {
  const octal = Array.from(raw, (byte) => `\\${byte.charCodeAt(0).toString(8).padStart(3, "0")}`).join("");
  return `holdfast_word=$(printf '${octal}.')`;
}
