/** Which runs `npm run matrix` starts, in a folder whose vitest and servers are stand-ins. */
import { spawnSync } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";

import { expect, onTestFinished, test } from "vitest";

import { makeScratch } from "../../lab/chaos/machine/scratch.ts";

const SERVER = "#!/bin/sh\necho Redis server v=7.0.0";
const FILES = {
  "redis-server": SERVER,
  "newest-redis-server": SERVER,
  "valkey-server": SERVER,
  ran: "",
  "node_modules/vitest/vitest.mjs": `import { appendFileSync } from "node:fs";
    const { HOLDFAST_TEST_IOREDIS: ioredis, HOLDFAST_REDIS_SERVER: server = "none" } = process.env;
    const projects = process.argv.filter((_, index) => process.argv[index - 1] === "--project");
    appendFileSync("ran", [ioredis, server.split("/").at(-1), ...projects].join(" ") + "\\n");
    console.log("tests: 1 passed");`,
};

function matrix(args: readonly string[], ...lacking: string[]) {
  const { folder, remove } = makeScratch("matrix");
  onTestFinished(remove);
  for (const [path, text] of Object.entries(FILES).filter(([each]) => !lacking.includes(each))) {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), text, { mode: 0o755 });
  }
  const program = [resolve("scripts/matrix.mjs"), "--node", String(parseInt(process.versions.node)), ...args];
  const { status } = spawnSync(process.execPath, program, { cwd: folder, env: { PATH: folder } });
  return { status, ran: readFileSync(join(folder, "ran"), "utf8").split("\n").filter(Boolean) };
}

test("--others leaves out only the combination of the other tests", () => {
  const [usual, ...newest] = ["redis", "newest-redis", "valkey"].map(
    (name) => `6 ${name}-server contract integration internals chaos`,
  );
  const old = ["5 redis-server contract", "5 newest-redis-server contract", "5 valkey-server contract"];
  expect(matrix([])).toEqual({ status: 0, ran: ["6 none unit scripted", ...old, usual, ...newest] });
  expect(matrix(["--others"])).toEqual({ status: 0, ran: [...old, ...newest] });
});

test("it doesn't pass if --others leaves nothing", () => {
  expect(matrix(["--others", "--ioredis", "6"], "valkey-server", "newest-redis-server")).toEqual({
    status: 2,
    ran: [],
  });
});
