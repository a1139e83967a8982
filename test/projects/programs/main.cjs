const { createLocker } = require("holdfast");

async function main() {
  const nodes = process.env.REDIS_URLS.split(",");
  for (const options of [
    { mode: "memory" },
    // With options, the thread needs ioredis too.
    { mode: "single", nodes: [{ host: "127.0.0.1", port: Number(new URL(process.env.SINGLE_URL).port) }] },
    { mode: "quorum", nodes },
    { mode: "cluster", nodes: [process.env.CLUSTER_URL] },
  ]) {
    const locker = createLocker(options);
    await locker.using("bundled", ({ fence }) => console.log(options.mode, fence));
    await locker.using("bundled", { maxBlockMs: 1_000 }, (lease) => lease.extend());
    await locker.close();
  }
}

main();
