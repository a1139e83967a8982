/** The process behind a connection. */

/** From a reply to `INFO server`; undefined if the server hides it. */
export function runIdIn(info: unknown): string | undefined {
  return /^run_id:(\w+)/m.exec(String(info))?.[1];
}
