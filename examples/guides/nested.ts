/** A function that takes its own lock, or continues under that of its caller. */
import { createLocker, type Lease, loadConfig } from "holdfast";

const locker = createLocker(loadConfig());

export function reserve(order: number, within?: Lease): Promise<void> {
  return locker.using(`order:${order}`, { within }, ({ fence }) => reserveStock(order, fence));
}

export function ship(order: number): Promise<void> {
  return locker.using(`order:${order}`, async (lease) => {
    await reserve(order, lease);
    await sendParcel(order, lease.fence);
  });
}

// From here on: what your application supplies.
declare function reserveStock(order: number, fence: number): Promise<void>;
declare function sendParcel(order: number, fence: number): Promise<void>;
