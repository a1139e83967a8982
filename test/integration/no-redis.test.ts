/** Without a running Redis, a new user gets a hint at once, and an error about the server rather than about votes. */
import { expect, test } from "vitest";

import { createLocker } from "../../src/index.ts";
import { freePort } from "../../lab/chaos/machine/ports.ts";
import { runScript } from "../harness/program.ts";

interface Seen {
  readonly code: string;
  readonly warning: string;
  readonly refusal: string;
}

test("warns that Redis may not be running while the first acquire is still waiting", async () => {
  const address = `127.0.0.1:${await freePort()}`;
  // The warning appears once per process, so this needs a new one.
  const program = `
    import { once } from "node:events";
    import { createLocker } from "holdfast";
    const locker = createLocker({ mode: "single", nodes: ["redis://${address}"] });
    const end = new AbortController();
    const waiting = locker.acquire("invoice:42", { waitMs: Infinity, signal: end.signal }).catch(() => {});
    const [{ code, message: warning }] = await once(process, "warning");
    end.abort();
    await waiting;
    const refusal = await locker.acquire("invoice:42", { waitMs: 0 }).catch(({ message }) => message);
    await locker.close();
    console.log(JSON.stringify({ code, warning, refusal }));`;
  const { code, warning, refusal } = JSON.parse(await runScript(program)) as Seen;
  expect(code).toBe("HOLDFAST_UNREACHABLE");
  expect(warning).toContain(`nothing answers at ${address}`);
  expect(warning).toMatch(/Is Redis running at that address\?$/);
  expect(refusal).toMatch(
    /^"invoice:42" could not be acquired: the server cannot be used now:\n {2}127\.0\.0\.1/,
  );
  expect(refusal).toMatch(/\nIs Redis running at that address\?\ncode: QUORUM_UNREACHABLE$/);
  expect(refusal).not.toMatch(/vote/);
});

test("if Sentinels refuse the connection, the error asks about them", async () => {
  const sentinels = [{ host: "127.0.0.1", port: await freePort() }];
  await using locker = createLocker({ mode: "single", nodes: [{ sentinels, name: "locks" }] });
  await expect(locker.tryAcquire("invoice:42")).rejects.toThrow(/\nAre enough of the Sentinels running\?\n/);
});
