/** `holdfast/redlock`: a program that ends its client during an outage ends by itself, as with redlock. The client sends no event then. */
import { expect, test } from "vitest";

import { afterEachTest } from "../harness/clean-up.ts";
import { fleetsFor } from "../harness/fleet.ts";
import { runScript } from "../harness/program.ts";

const servers = fleetsFor(afterEachTest());

test.each(["redis.disconnect()", "await redis.quit()", "await redlock.quit()"])(
  "the process exits if %s is called during an outage",
  async (end) => {
    const { urls } = await servers(1);
    const program = `
    import { Redis } from "ioredis";
    import Redlock from "holdfast/redlock";
    const redis = new Redis(${JSON.stringify(urls[0])}).on("error", () => {});
    const redlock = new Redlock([redis]);
    await (await redlock.acquire("k", 2_000)).release();
    const isAway = new Promise((resolve) => redis.once("reconnecting", resolve));
    redis.call("SHUTDOWN", "NOSAVE").catch(() => {});
    await isAway;
    ${end};
    process.on("exit", () => console.log("ended by itself"));`;
    expect(await runScript(program)).toBe("ended by itself\n");
  },
);

test("keeps locking after the user's client reconnects", async () => {
  const { urls } = await servers(1);
  const program = `
    import { Redis } from "ioredis";
    import Redlock from "holdfast/redlock";
    const redis = new Redis(${JSON.stringify(urls[0])}).on("error", () => {});
    const redlock = new Redlock([redis], { retryCount: -1 });
    const next = (event) => new Promise((resolve) => redis.once(event, resolve));
    await (await redlock.acquire("k", 2_000)).release();
    const isAway = next("reconnecting");
    redis.disconnect(true);
    await isAway;
    await next("ready");
    // Longer than between two looks at a client that has lost its server.
    await new Promise((resolve) => setTimeout(resolve, 600));
    await (await redlock.acquire("k", 2_000)).release();
    await redlock.quit();
    console.log("went on");`;
  expect(await runScript(program)).toBe("went on\n");
});
