/** The metrics of a process that started when two of five nodes were down already: an alert can count all five. */
import { Registry } from "prom-client";
import { expect, test } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { createLocker } from "../../src/index.ts";
import { prometheusObserver } from "../../src/observe/prometheus.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";

const cleanUp = afterEachTest();
const servers = serversFor(cleanUp);

test("exports admitted=0 for a node that has been down since startup", async () => {
  const cluster = await servers(5);
  for (const node of cluster.nodes.slice(3)) await node.kill();
  const register = new Registry();
  const observer = prometheusObserver({ register });
  const options = { restartGuard: "trust", nodes: cluster.urls, observer } as const;
  const locker = createLocker({ mode: "quorum", ...options });
  cleanUp(() => locker.close({ withinMs: 0 }));
  const counts = async (): Promise<string> => {
    const lines = (await register.metrics()).match(/^holdfast_node_state\{.*state="admitted"\} \d$/gm) ?? [];
    return lines
      .map((line) => line.at(-1))
      .toSorted((a = "", b = "") => a.localeCompare(b))
      .join("");
  };
  await waitFor(async () => (await counts()) === "00111", { what: "five nodes, and three of them vote" });
  expect(await counts()).toBe("00111");
});
