/** Computes a missing price once, however many requests ask for it. */
import { Redis } from "ioredis";

import { createLocker, loadConfig } from "holdfast";

const locker = createLocker(loadConfig());
const cache = new Redis(process.env["CACHE_URL"] ?? "redis://localhost:6379/1");

export function priceOf(article: string): Promise<string> {
  return locker.computeOnce(`price:${article}`, {
    read: () => cache.get(`price:${article}`),
    compute: async ({ signal }) => {
      const price = await askSupplier(article, signal);
      await cache.set(`price:${article}`, price, "EX", 3_600);
      return price;
    },
  });
}

// From here on: what your application supplies.
declare function askSupplier(article: string, signal: AbortSignal): Promise<string>;
