const { AcquireTimeoutError, createLocker, isHoldfastError } = require("holdfast");
const { default: Redlock } = require("holdfast/redlock");
const { Simulation } = require("holdfast/sim");

const nodes = process.env.REDIS_URLS.split(",");

test.each([
  ["memory", { mode: "memory" }],
  ["single", { mode: "single", nodes: [process.env.SINGLE_URL] }],
  ["quorum", { mode: "quorum", nodes }],
])("under Jest, %s mode locks and throws errors that pass instanceof", async (_, options) => {
  const locker = createLocker(options);
  const lease = await locker.acquire("jest");
  const error = await locker.acquire("jest", { waitMs: 0 }).catch((error) => error);
  expect(error).toBeInstanceOf(AcquireTimeoutError);
  expect(error).toBeInstanceOf(Error);
  expect(isHoldfastError(error)).toBe(true);
  await lease.release();
  expect(await locker.using("jest", ({ fence }) => fence)).toBeGreaterThan(lease.fence);
  await locker.using("jest", { maxBlockMs: 1_000 }, (held) => held.extend());
  await locker.close();
});

test("holdfast/redlock and holdfast/sim load under Jest", () => {
  expect([typeof Redlock, typeof Simulation]).toEqual(["function", "function"]);
});
