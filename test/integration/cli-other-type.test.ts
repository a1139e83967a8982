/** The commands and a lock that another library keeps as a hash, as Redisson does. */
import { expect, test } from "vitest";

import { afterEachTest } from "../harness/clean-up.ts";
import { runCli } from "../harness/cli.ts";
import { fleetsFor } from "../harness/fleet.ts";

const startServers = fleetsFor(afterEachTest());

test("inspect shows a hash under a lock's name as held, and release leaves it", async () => {
  const {
    nodes: [node],
    urls,
  } = await startServers(1);
  const holdfast = (...args: string[]) =>
    runCli(args, { HOLDFAST_NODES: urls.join(), HOLDFAST_NODE_TIMEOUT_MS: "5000" });
  await node?.cli("HSET", "job", "thread", 1);
  expect(JSON.parse((await holdfast("inspect", "job", "--json")).out)).toMatchObject({ state: "held" });
  for (const args of [
    ["job", "--dry-run"],
    ["job", "--force", "--yes"],
  ])
    expect(await holdfast("release", ...args)).toMatchObject({
      code: 1,
      out: expect.stringContaining("left as it is"),
    });
  expect(await holdfast("release", "--prefix", "j", "--force", "--yes")).toMatchObject({
    code: 0,
    out: expect.stringContaining("no such lock"),
  });
  expect(await node?.cli("TYPE", "job")).toBe("hash");
});
