/** Reads environment variables the same way, whichever tool loaded them. */

export type Variables = Readonly<Record<string, string | undefined>>;

const BYTE_ORDER_MARK = "\uFEFF";

/** A quoted value, optionally followed by a comment. */
const QUOTED = /^(["'`])(.*)\1(?:\s+#[^"'`]*)?$/s;

/** An empty value counts as unset: compose files pass missing variables that way. */
export function variable(name: string, env: Variables = process.env): string | undefined {
  // An env file's byte-order mark ends up in its first variable's name.
  return plainText(env[name] ?? env[BYTE_ORDER_MARK + name] ?? "") || undefined;
}

/**
 * Strips surrounding white space and every layer of quotes. Shells, systemd and Node remove one layer, docker and Kubernetes none, and
 * Windows files leave a carriage return.
 */
export function plainText(text: string): string {
  const trimmed = text.trim();
  const inner = QUOTED.exec(trimmed)?.[2];
  return inner === undefined ? trimmed : plainText(inner);
}
