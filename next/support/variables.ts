/** Reads environment variables the same way, whichever tool loaded them. */

export type Variables = Readonly<Record<string, string | undefined>>;

/** A value in its author's quotes, perhaps inside a template's, and optionally followed by a comment. */
const QUOTED = /^(["'`])(["'`]?)(.*)\2\1(?:\s+#[^"'`]*)?$/s;

/** An empty value counts as unset: compose files pass missing variables that way. */
export function variable(name: string, env: Variables = process.env): string | undefined {
  return plainText(env[name] ?? "") || undefined;
}

/** Strips surrounding white space and quotes. Docker and Kubernetes keep an env file's quotes, and Windows files leave a carriage return. */
export function plainText(text: string): string {
  return text.trim().replace(QUOTED, "$3").trim();
}

/** Undefined for text that is neither a yes nor a no. */
export function flagIn(text: string): boolean | undefined {
  const word = text.toLowerCase();
  if (["true", "1", "yes", "on"].includes(word)) return true;
  return ["false", "0", "no", "off"].includes(word) ? false : undefined;
}
