import { locker } from "../../lib/locks.js";

// Lets the check detect a reload, and then compare the locker.
const loaded = Date.now();
globalThis.lockers = (globalThis.lockers ?? new Set()).add(locker);

export async function GET() {
  const fence = await locker.using("next", (lease) => lease.fence);
  return Response.json({ fence, loaded, lockers: globalThis.lockers.size });
}
