/** Many requests miss the cache at once. One computes the value while the others wait. */
import { Redis } from "ioredis";

import { createLocker, loadConfig } from "holdfast";

const locker = createLocker(loadConfig());
const cache = new Redis((process.env["HOLDFAST_NODES"] ?? "redis://localhost:6379").split(",")[0] ?? "");

function priceOf(article: string): Promise<string> {
  return locker.computeOnce(`price:${article}`, {
    read: () => cache.get(`price:${article}`),
    compute: async ({ signal }) => {
      const price = await askSupplier(article, signal);
      await cache.set(`price:${article}`, price, "EX", 60);
      return price;
    },
  });
}

// From here on: four processes with 250 requests each.
import cluster from "node:cluster";
import { once } from "node:events";
import { fileURLToPath } from "node:url";

async function askSupplier(article: string, { aborted }: AbortSignal): Promise<string> {
  await cache.incr("calculations");
  await new Promise((resolve) => setTimeout(resolve, 500));
  return `the price of a ${article}, aborted: ${aborted}`;
}

if (cluster.isPrimary) {
  cluster.setupPrimary({ exec: fileURLToPath(import.meta.url) });
  const shops = Array.from({ length: 4 }, () => cluster.fork());
  await Promise.all(shops.map((shop) => once(shop, "message"))); // All have started.
  const ended = shops.map(async (shop) => {
    shop.send("go");
    return ((await once(shop, "message")) as [number])[0];
  });
  const answers = (await Promise.all(ended)).reduce((sum, count) => sum + count);
  console.log(`${answers} requests, ${await cache.get("calculations")} calculation`);
} else {
  await Promise.all([locker.ready(), cache.ping()]);
  const go = once(process, "message");
  process.send?.("ready");
  await go;
  const prices = await Promise.all(Array.from({ length: 250 }, () => priceOf("shoe")));
  process.send?.(prices.filter((price) => price === prices[0]).length);
  process.disconnect?.();
}
await Promise.all([locker.close(), cache.quit()]);
