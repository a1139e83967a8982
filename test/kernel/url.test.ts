/** A URL without options, which the core dials without ioredis. */
import { spawnSync } from "node:child_process";

import { Redis } from "ioredis";
import { expect, test } from "vitest";

import { escapedUrl, plainUrlIn } from "../../src/redis/address/redis-url.ts";
import { createLocker } from "../../src/index.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { fleetsFor } from "../harness/fleet.ts";

const startFleet = fleetsFor(afterEachTest());

test.each([
  "redis://Host",
  "redis://host:7000/3",
  "valkeys://user:p%40ss@host/",
  "rediss://:a#b/c?d@[::1]:1",
  "redis://user@10.0.0.1/0?ssl=true",
  " redis://:100%@host#name",
])("%j leads where it does with ioredis", (url) => {
  const { host, port, db, username, password, tls } = new Redis(escapedUrl(url), { lazyConnect: true })
    .options;
  expect(plainUrlIn(url)).toEqual({
    host,
    port,
    db,
    username: username ?? "",
    password: password ?? "",
    isTls: Boolean(tls),
  });
});

test.each(["redis://host?db=2", "/run/redis.sock", "unix:///run/redis.sock", "redis+sentinel://host/name"])(
  "%j is left to ioredis",
  (url) => {
    expect(plainUrlIn(url)).toBeUndefined();
  },
);

test("a wrong password is named, although the choice of the database fails after it", async () => {
  const [node] = (await startFleet(1)).nodes;
  await node!.cli("ACL", "SETUSER", "default", ">right");
  await using locker = createLocker({ mode: "single", nodes: [`redis://:wrong@127.0.0.1:${node!.port}/3`] });
  await expect(locker.ready()).rejects.toThrow("WRONGPASS");
});

test("an exit handler's release is written at once, although the locker holds another lease", async () => {
  const [node] = (await startFleet(1)).nodes;
  const program = `
    const { createLocker } = await import(${JSON.stringify(new URL("../../build/src/index.js", import.meta.url).href)});
    const locker = createLocker({ mode: "single", nodes: [${JSON.stringify(node!.url)}], ttlMs: 600_000 });
    const [lease] = [await locker.acquire("released"), await locker.acquire("kept")];
    await locker.inspect("kept");
    process.on("exit", () => lease.release());
    process.exit();`;
  expect(
    spawnSync(process.execPath, ["--input-type=module", "-e", program], { encoding: "utf8" }).stderr,
  ).toBe("");
  await expect.poll(() => node!.cli("EXISTS", "released"), { timeout: 60_000 }).toBe(0);
  expect(await node!.cli("EXISTS", "kept")).toBe(1);
});
