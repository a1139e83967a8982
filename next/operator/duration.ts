/** Formats a duration: 2.7 s rather than 2707 ms. */
export function formatDuration(ms: number): string {
  if (ms === Infinity) return "ever";
  if (ms < 1_000) return `${Math.round(ms)} ms`;
  if (ms < 60_000) return `${(ms / 1_000).toFixed(1)} s`;
  return ms < 3_600_000 ? `${(ms / 60_000).toFixed(1)} min` : `${(ms / 3_600_000).toFixed(1)} h`;
}
