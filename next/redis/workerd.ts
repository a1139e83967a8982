/**
 * Whether this is Cloudflare Workers. There, sockets, timers and their promises belong to the request that made them, and end with
 * it. Lockers therefore share none of these.
 */
export function isWorkerd(): boolean {
  return (
    (globalThis as { navigator?: { userAgent?: unknown } }).navigator?.userAgent === "Cloudflare-Workers"
  );
}
