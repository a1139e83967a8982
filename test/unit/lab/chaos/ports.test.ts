/** Port reservations, which keep concurrent runs off the ports of each other's killed servers. */
import { expect, test } from "vitest";

import { freePort, releasePort, reservePort } from "../../../../lab/chaos/machine/ports.ts";

test("a port without a listener is not given out twice, nor is its cluster bus port", async () => {
  const port = await freePort(10_000);
  try {
    expect([await reservePort(port), await reservePort(port + 10_000)]).toEqual([false, false]);
  } finally {
    releasePort(port);
  }
});
