/** Passwords work as typed into a URL, and appear in no message if a real server refuses them. */
import { inspect } from "node:util";

import * as fc from "fast-check";
import { expect, test } from "vitest";

import type { ServerNode } from "../../lab/chaos/servers/server-node.ts";
import { createLocker, type HoldfastEvent } from "../../src/index.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { initialize } from "../harness/fleet.ts";
import { runCli } from "../harness/cli.ts";
import { extent } from "../harness/extent.ts";
import { failure } from "../harness/failure.ts";
import { leaksIn, valuesWithSecret } from "../harness/secrets.ts";

const cleanUp = afterEachTest();
const servers = serversFor(cleanUp);

async function oneServer(...args: string[]): Promise<ServerNode> {
  const [node] = (await servers(1, { args })).nodes;
  if (node === undefined) throw new Error("one server was asked for");
  return node;
}

const PASSWORD = "12#3/4?5,6@7%";

test("a password with URL special characters works unescaped, in the API and the CLI", async () => {
  const node = await oneServer("--requirepass", PASSWORD);
  const url = node.url.replace("//", `//default:${PASSWORD}@`);
  await using locker = createLocker({ mode: "single", nodes: [url] });
  await initialize(locker);
  await using lease = await locker.acquire("k");
  expect(lease.isHeld()).toBe(true);
  const { code, out } = await runCli(["list", "--nodes", url, "--json"]);
  expect(code).toBe(0);
  expect(JSON.parse(out)).toMatchObject({ locks: [{ key: "k", holder: lease.holder }] });
});

const SECRET = "hunter2";

test.each<[string, readonly string[], RegExp]>([
  ["a different password", ["--requirepass", "right"], /WRONGPASS.*write a % of the password as %25/],
  ["a renamed AUTH", ["--rename-command", "AUTH", "LOGIN"], /unknown command/],
])(
  "the password appears in no error, event or CLI output if the server has %s",
  async (_, args, expected) => {
    const node = await oneServer(...args);
    const seen: HoldfastEvent[] = [];
    const url = node.url.replace("//", `//:${SECRET}@`);
    const locker = createLocker({ mode: "single", nodes: [url], observer: (event) => seen.push(event) });
    cleanUp(() => locker.close({ withinMs: 0 }));
    const error = await failure(locker.acquire("k"));
    expect(error.message).toMatch(expected);
    for (const said of [error, locker.nodes(), seen])
      expect(inspect(said, { depth: 10, showHidden: true })).not.toContain(SECRET);
    for (const command of ["list", "doctor"]) {
      const { out, err } = await runCli([command, "--nodes", url], { HOLDFAST_DEBUG: "1" });
      expect(out + err).not.toContain(SECRET);
    }
  },
);

test("the CLI doesn't print the password of a URL given as the wrong argument", async () => {
  const misplaced = [
    [`redis://:${SECRET}@h:1`],
    ["doctor", `redis://:${SECRET}@h:1`],
    ["list", `app:${SECRET}@h:1`],
    ["run", "k", `redis://:${SECRET}@h:1`, "--", "true"],
    ["inspect", "k", `redis://:${SECRET}@h:1`],
    ["list", "--config", `redis://:${SECRET}@h:1`],
    ["list", "--ttl", `redis://:${SECRET}@h:1`, "--nodes", "redis://127.0.0.1:1"],
    ["list", "--mode", `redis://:${SECRET}@h:1`, "--nodes", "redis://127.0.0.1:1"],
    ["doctor", "--nodes", `app:${SECRET}@h:1`],
  ];
  for (const args of misplaced) {
    const { code, out, err } = await runCli(args);
    expect(code, args.join(" ")).toBe(2);
    expect(out + err, args.join(" ")).not.toContain(SECRET);
  }
});

test("a secret in any form of argument appears in no output of the CLI", async () => {
  const nowhere = ["--nodes", "redis://127.0.0.1:1"];
  const commands = fc.constantFrom<(value: string) => string[]>(
    (value) => [value],
    (value) => ["doctor", value],
    (value) => ["doctor", "--nodes", value],
    (value) => ["list", "--json", "--nodes", value],
    (value) => ["list", `--nodes ${value}`],
    (value) => ["list", "--config", value],
    (value) => ["list", "--mode", value, ...nowhere],
    (value) => ["hold", "k", "--ttl", value, ...nowhere],
  );
  const property = fc.property(valuesWithSecret, commands, async (given, command) => {
    const { out, err } = await runCli(command(given.value), { HOLDFAST_DEBUG: "1" });
    expect(leaksIn(out + err, given), out + err).toEqual([]);
  });
  await fc.assert(property, { numRuns: extent(8, 30), endOnFailure: true });
});
