/** Maps each public entry in dist/ to its module in src/. A move within src/ changes only the values. */
export const ENTRIES = /** @type {const} */ ({
  index: "index",
  "testing/index": "testing/index",
  "redlock/index": "redlock/index",
  "node-redis/index": "clients/node-redis",
  "iovalkey/index": "clients/iovalkey",
  "valkey-glide/index": "clients/valkey-glide",
  "node-cron/index": "plugins/node-cron",
  "nestjs/index": "plugins/nestjs",
  "fastify/index": "plugins/fastify",
  "observe/prometheus": "observe/prometheus",
  "observe/opentelemetry": "observe/opentelemetry",
  "sim/index": "lab/sim/index",
  "chaos/index": "lab/chaos/index",
});

/** The module in src/ that becomes the `bin` of package.json. */
export const BIN = "cli/main";
