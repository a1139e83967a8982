/** The fenced resource over HTTP. */
import { expect, test } from "vitest";

import { remoteResource, ResourceState, serveResource } from "../../../../lab/chaos/client/resource.ts";
import { afterEachTest } from "../../../harness/clean-up.ts";

const cleanUp = afterEachTest();

async function served(): Promise<string> {
  const server = await serveResource(new ResourceState(() => {}));
  cleanUp(() => server.close());
  return server.url;
}

test("the fenced resource rejects a stale fence, and also stores unfenced values", async () => {
  const resource = remoteResource(await served());
  const write = (fence: number) => resource.write({ op: "a1", key: "k", fence });
  expect([await write(2), await write(2), await write(1), await write(3)]).toEqual([true, true, false, true]);
  await resource.set("n", 4);
  expect([await resource.read("n"), await resource.read("other")]).toEqual([4, 0]);
});

test("the fenced resource keeps idle connections open, since a paused client may still use them", async () => {
  const response = await fetch(await served(), { method: "POST", body: '{"do":"read","key":"k"}' });
  expect([response.headers.get("connection"), response.headers.get("keep-alive")]).toEqual([
    "keep-alive",
    null,
  ]);
});
