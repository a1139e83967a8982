/** CLOCK_MONOTONIC in ms: one clock for all processes of a machine, independent of their wall clocks. */
export function monotonicMs(): number {
  return Number(process.hrtime.bigint()) / 1e6;
}
