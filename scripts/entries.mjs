/** Maps each public entry in dist/ to its module, by the path from src/. A move changes only the values. */
export const ENTRIES = /** @type {const} */ ({
  index: "index",
  "testing/index": "integrations/testing/index",
  "redlock/index": "integrations/redlock/index",
  "node-redis/index": "integrations/clients/node-redis",
  "iovalkey/index": "integrations/clients/iovalkey",
  "valkey-glide/index": "integrations/clients/valkey-glide",
  "node-cron/index": "integrations/plugins/node-cron",
  "nestjs/index": "integrations/plugins/nestjs",
  "fastify/index": "integrations/plugins/fastify",
  "observe/prometheus": "observe/prometheus",
  "observe/opentelemetry": "observe/opentelemetry",
  "sim/index": "../lab/sim/index",
  "chaos/index": "../lab/chaos/index",
});

/** The module that becomes the `bin` of package.json. */
export const BIN = "cli/main";
