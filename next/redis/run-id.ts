/** The process behind a connection. */

/** The id by which the restart guard knows the process: the replication id stands in for a hidden run id. */
export function processIdIn(info: unknown): string | undefined {
  const text = String(info);
  return (/^run_id:([0-9a-f]{40})/m.exec(text) ?? /^master_replid:([0-9a-f]{40})/m.exec(text))?.[1];
}
