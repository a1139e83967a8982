/** The latencies of the scripted world. */
export { ONE_WAY_MS, ROUND_TRIP_MS } from "../../scripted/support/sim-world.ts";
