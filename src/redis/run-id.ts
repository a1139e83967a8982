/** The process behind a connection. */

/** From a reply to `INFO server`; undefined if the server hides it. */
export function runIdIn(info: unknown): string | undefined {
  return /^run_id:(\w+)/m.exec(String(info))?.[1];
}

/** The id by which the restart guard knows the process: the replication id stands in for a hidden run id. */
export function processIdIn(info: unknown): string | undefined {
  const text = String(info);
  return (/^run_id:([0-9a-f]{40})/m.exec(text) ?? /^master_replid:([0-9a-f]{40})/m.exec(text))?.[1];
}
