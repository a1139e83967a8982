/** The commands beside what the library stores. */
import { expect, test } from "vitest";

import { TABLE } from "../../src/table/names.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { runCli } from "../harness/cli.ts";
import { fleetsFor } from "../harness/fleet.ts";

const fleets = fleetsFor(afterEachTest());

test.for([
  [["release", "a:fence", "--force", "--yes"], /not be holdfast:node nor end in :fence/],
  [["inspect", "holdfast:waiting"], /nor be holdfast:waiting .* got "holdfast:waiting"/],
  [["run", "--key", "a", "--key", "holdfast:node", "--", "true"], /got "holdfast:node"/],
  [["watch", "holdfast:key:{x}"], /got "holdfast:key:\{x\}"/],
] as const)("%j refuses the name of the library's own data", async ([args, expected]) => {
  const { urls } = await fleets(1);
  expect(await runCli([...args], { HOLDFAST_NODES: urls.join() })).toMatchObject({
    code: 2,
    err: expect.stringMatching(expected),
  });
});

test("doctor leaves no key but the table", async () => {
  const { urls, nodes } = await fleets(1);
  expect(await runCli(["doctor"], { HOLDFAST_NODES: urls.join() })).toMatchObject({ code: 0 });
  expect(await nodes[0]?.cli("KEYS", "*")).toEqual([TABLE]);
});
