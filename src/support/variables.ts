/** Reads environment variables the same way, whichever tool loaded them. */

export type Variables = Readonly<Record<string, string | undefined>>;

/** A mangled name: whole lines, indentation, a byte-order mark or `export` before the name, or white space after it. */
const MANGLED = /(?:^|\n)[^\S\n]*(?:export[^\S\n]+)?([\w-]+)[^\S\n]*$/;

/** A quoted value, optionally followed by a comment. */
const QUOTED = /^(["'`])(.*)\1(?:\s+#[^"'`]*)?$/s;

/** More layers of quotes than any chain of tools adds. It bounds the work on a text of nothing but quotes. */
const LAYERS_MAX = 16;

/** An empty value counts as unset: compose files pass missing variables that way. */
export function variable(name: string, env: Variables = process.env): string | undefined {
  return plainText(env[name] ?? readMangledVariable(name, env) ?? "") || undefined;
}

function readMangledVariable(name: string, env: Variables): string | undefined {
  const mangled = Object.keys(env).findLast((each) => each.includes(name) && intendedName(each) === name);
  return mangled === undefined ? undefined : env[mangled];
}

/**
 * The name that an env file's author wrote. Node 20's `--env-file` prepends blank lines with spaces, indented comments and tabs to it, and
 * several tools prepend a byte-order mark. A variable that is commented out keeps its `#`.
 */
export function intendedName(name: string): string {
  return MANGLED.exec(name)?.[1] ?? name;
}

/**
 * Strips surrounding white space and every layer of quotes. Shells, systemd and Node remove one layer, docker and Kubernetes none, and
 * Windows files leave a carriage return.
 */
export function plainText(text: string): string {
  let plain = text.trim();
  for (let layer = 0; layer < LAYERS_MAX; layer++) {
    const inner = QUOTED.exec(plain)?.[2];
    if (inner === undefined) break;
    plain = inner.trim();
  }
  return plain;
}

/** Undefined for text that is neither a yes nor a no. */
export function flagIn(text: string): boolean | undefined {
  const word = text.toLowerCase();
  if (["true", "1", "yes", "on"].includes(word)) return true;
  return ["false", "0", "no", "off"].includes(word) ? false : undefined;
}
