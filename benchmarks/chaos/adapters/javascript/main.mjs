// The adapter of more libraries for Node.js; the argument selects one. Protocol: docs/fault-injection.md#adapters.
import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";

/** Without a listener, a connection that fails would end the process. */
const ignore = () => {};

/** Documentation, "Quick setup": the Redis driver. It reports the remaining time. */
async function verrou([server]) {
  const [{ Verrou }, { redisStore }, { Redis }] = await Promise.all([
    import("@verrou/core"),
    import("@verrou/core/drivers/redis"),
    import("ioredis"),
  ]);
  const connection = new Redis(server).on("error", ignore);
  const locks = new Verrou({ default: "redis", stores: { redis: { driver: redisStore({ connection }) } } });
  let lock;
  const until = () => ({ until: performance.now() + lock.getRemainingTime() });
  return {
    can: ["extend"],
    async acquire({ key, ttlMs, waitMs }) {
      lock = locks.createLock(key, ttlMs);
      if (!(await lock.acquire({ retry: { timeout: waitMs } }))) throw new Error("acquire answered false");
      return until();
    },
    extend: ({ ttlMs }) => lock.extend(ttlMs).then(until),
    release: () => lock.release(),
  };
}

/** README, "Overview": `timeout`, `retries: 3` and `delay: 100`, with the major version of ioredis that it asks for. */
async function ioredisLock([server]) {
  const [{ default: redislock }, { default: Redis }] = await Promise.all([
    import("ioredis-lock"),
    import("ioredis4"),
  ]);
  const client = new Redis(server).on("error", ignore);
  let lock;
  return {
    can: ["extend"],
    acquire({ key, ttlMs }) {
      lock = redislock.createLock(client, { timeout: ttlMs, retries: 3, delay: 100 });
      return lock.acquire(key).then(ignore);
    },
    extend: ({ ttlMs }) => lock.extend(ttlMs).then(ignore),
    release: () => lock.release().then(ignore),
  };
}

/** README, "Examples": the lock that waits, with `timeout` and `failAfter`. */
async function simpleRedisMutex([server]) {
  const [{ lock }, { createClient }] = await Promise.all([import("simple-redis-mutex"), import("redis")]);
  const client = await createClient({ url: server }).on("error", ignore).connect();
  let release;
  return {
    can: ["extend", "fence"],
    redisKey: "@simple-redis-mutex:lock-{key}",
    async acquire({ key, ttlMs, waitMs }) {
      release = await lock(client, key, { timeout: ttlMs, failAfter: waitMs });
      return { fence: release.fencingToken };
    },
    extend: () => release.refreshTimeout(),
    release: () => release(),
  };
}

const LIBRARIES = {
  verrou: ["@verrou/core", verrou],
  "ioredis-lock": ["ioredis-lock", ioredisLock],
  "simple-redis-mutex": ["simple-redis-mutex", simpleRedisMutex],
};

process.on("unhandledRejection", ignore);
const name = process.argv[2];
const [folder, open] = LIBRARIES[name];
const { version } = JSON.parse(
  readFileSync(new URL(`node_modules/${folder}/package.json`, import.meta.url), "utf8"),
);
let library;

async function answerTo(request) {
  if (request.do === "hello") {
    library = await open(request.servers);
    return { name, version, can: library.can, redisKey: library.redisKey };
  }
  return request.do === "clock" ? {} : await library[request.do](request);
}

for await (const line of createInterface({ input: process.stdin })) {
  const request = JSON.parse(line);
  const answer = await answerTo(request).catch((error) => ({ ok: false, why: String(error) }));
  process.stdout.write(`${JSON.stringify({ id: request.id, at: performance.now(), ok: true, ...answer })}\n`);
}
process.exit();
