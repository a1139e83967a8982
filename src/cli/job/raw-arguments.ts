/**
 * Passes on arguments and variables that are not UTF-8, such as Latin-1 file names. Node replaces invalid bytes with U+FFFD and
 * can only spawn with UTF-8, so the original bytes are read from /proc and passed through a shell.
 */
import { readFileSync } from "node:fs";

type Command = readonly [program: string, args: readonly string[]];

const UNREADABLE = "\uFFFD";
const VARIABLE = /^[A-Za-z_]\w*$/;

/** Wraps the command in a shell only if an argument or a variable needs it. */
export function asGiven(program: string, args: readonly string[]): Command {
  const words = [program, ...args];
  const rawWords = rawOf("cmdline").slice(-words.length);
  const variables = rawOf("environ").flatMap((raw) => {
    const [name = "", value = ""] = /^([^=]*)=([^]*)$/.exec(raw)?.slice(1) ?? [];
    return isUnreadable(value) && VARIABLE.test(name)
      ? [`${literal(value)}; export ${name}="\${holdfast_word%.}"`]
      : [];
  });
  const isKnown = words.every((word, index) => textOf(rawWords[index] ?? "") === word);
  const isOdd = isKnown && rawWords.some(isUnreadable);
  if (!isOdd && variables.length === 0) return [program, args];
  const given = isOdd ? rawWords : words.map((word) => Buffer.from(word).toString("latin1"));
  const list = given.map((word) => `${literal(word)}; set -- "$@" "\${holdfast_word%.}"`);
  return ["/bin/sh", ["-c", [...variables, ...list, 'exec "$@"'].join("\n")]];
}

/** The raw entries, one character per byte. Empty if all are UTF-8, or without /proc. */
function rawOf(file: "cmdline" | "environ"): string[] {
  const isOdd = [...process.argv, ...Object.values(process.env)].some((text) => text?.includes(UNREADABLE));
  if (!isOdd) return [];
  try {
    return readFileSync(`/proc/self/${file}`, "latin1").split("\0").slice(0, -1);
  } catch {
    return [];
  }
}

function textOf(raw: string): string {
  return Buffer.from(raw, "latin1").toString();
}

function isUnreadable(raw: string): boolean {
  return Buffer.from(textOf(raw)).toString("latin1") !== raw;
}

/** The dot protects trailing newlines, which `$(…)` would strip. */
function literal(raw: string): string {
  const octal = Array.from(raw, (byte) => `\\${byte.charCodeAt(0).toString(8).padStart(3, "0")}`).join("");
  return `holdfast_word=$(printf '${octal}.')`;
}
