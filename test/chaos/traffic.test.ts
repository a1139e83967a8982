/** The balancer between a user's load tool and the copies of a program. */
import { once } from "node:events";
import { createServer, type ServerResponse } from "node:http";
import { connect } from "node:net";

import { expect, onTestFinished, test } from "vitest";

import type { Work } from "../../lab/chaos/definition/scenario.ts";
import { Traffic } from "../../lab/chaos/traffic/traffic.ts";

test("the balancer drops a reply whose caller has left, and serves the next one", async () => {
  let printed: (line: string) => void = () => {};
  const address = new Promise<string>((resolve) => (printed = resolve));
  const work = { load: "echo {url}; exec sleep 600" } as Work;
  const traffic = await Traffic.open({
    work,
    clients: ["c1"],
    isAway: () => false,
    noted: () => {},
    printed,
  });
  onTestFinished(() => traffic?.close());
  const copy = createServer().listen(traffic?.portOf("c1"), "127.0.0.1");
  onTestFinished(() => copy.close().closeAllConnections());
  traffic?.start({});
  const url = new URL(await address);
  const nextResponse = async () => (await once(copy, "request"))[1] as ServerResponse;

  const caller = connect(Number(url.port), url.hostname).resume();
  caller.write("GET / HTTP/1.1\r\nHost: balancer\r\n\r\n");
  const unwanted = await nextResponse();
  await once(caller.end(), "close");
  unwanted.write("too late");
  await once(unwanted, "close");

  const reply = fetch(url);
  (await nextResponse()).end("paid");
  expect(await (await reply).text()).toBe("paid");
});
