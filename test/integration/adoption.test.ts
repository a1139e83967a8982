/** Adoption over a slow network: it gives the requested validity like an acquire, and a token can be retried after a late reply. */
import { expect, test } from "vitest";

import { proxied } from "../../lab/chaos/network/proxy.ts";
import { createLocker, type Locker, type LockerOptions, QuorumUnreachableError } from "../../src/index.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { failure } from "../harness/failure.ts";
import { PATIENT } from "../harness/patient.ts";
import { SLOW_MS, validityOfQuickGrant } from "../harness/validity.ts";

const cleanUp = afterEachTest();
const servers = serversFor(cleanUp);
const ENOUGH_MS = PATIENT.ttlMs / 2;

async function client(options: LockerOptions): Promise<Locker> {
  const locker = createLocker(options);
  cleanUp(() => locker.close({ withinMs: 0 }));
  await locker.init();
  await locker.ready();
  return locker;
}

test.each([
  ["single", 1],
  ["quorum", 3],
] as const)("in %s mode, adopt() rejects if less than minValidityMs is left", async (mode, size) => {
  const cluster = await servers(size);
  const proxies = await proxied(cluster);
  cleanUp(() => Promise.all(proxies.map((proxy) => proxy.close())));
  const near = await client({ mode, nodes: cluster.urls, ...PATIENT });
  const far = await client({ mode, nodes: proxies.map(({ url }) => url), ...PATIENT });
  const others = await client({ mode, nodes: cluster.urls, ...PATIENT });
  const tooMuchMs = await validityOfQuickGrant(near);
  const lease = await near.acquire("k");
  const token = await lease.detach();

  for (const proxy of proxies) proxy.delay(SLOW_MS, "down");

  const error = await failure(far.adopt(token, { minValidityMs: tooMuchMs }));
  expect(error).toBeInstanceOf(QuorumUnreachableError);
  expect(error.message).toContain("too little validity left");
  expect(await others.tryAcquire("k")).toBeUndefined();

  const adopted = await far.adopt(token, { minValidityMs: ENOUGH_MS });
  expect(adopted.remainingMs()).toBeGreaterThan(ENOUGH_MS);
  expect(adopted).toMatchObject({ fence: lease.fence, holder: lease.holder });
  await adopted.release();
});

test("adopt() respects the locker's minValidityMs and the call's abort signal", async () => {
  const cluster = await servers(1);
  const [proxy] = await proxied(cluster);
  cleanUp(() => proxy?.close());
  const near = await client({ mode: "single", nodes: cluster.urls, ...PATIENT });
  const options = { mode: "single", nodes: [proxy?.url ?? ""], ...PATIENT } as const;
  const far = await client({ ...options, minValidityMs: await validityOfQuickGrant(near) });
  const token = await (await near.acquire("k")).detach();
  proxy?.delay(SLOW_MS, "down");
  expect((await failure(far.adopt(token))).message).toContain("too little validity left");

  const isSent = new Promise<void>((caught) =>
    proxy?.catchNext(
      { from: "client", mark: new RegExp(RegExp.escape(token.holder)), keeps: "down" },
      caught,
    ),
  );
  const giver = new AbortController();
  const adopting = failure(far.adopt(token, { minValidityMs: 0, signal: giver.signal }));
  await isSent;
  giver.abort(new Error("enough"));
  proxy?.flush();
  expect((await adopting).message).toBe("enough");
  expect(far.leases()).toEqual([]);
});
