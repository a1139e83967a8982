/** The locker that stands behind `holdfast/redlock`. */
import { Redis } from "ioredis";
import { expect, test } from "vitest";

import { optionsOf, type Settings } from "../../../src/integrations/redlock/settings.ts";

test("a setting that is undefined keeps the facade's default", () => {
  const clients = [1, 2, 3].map((port) => new Redis({ port, lazyConnect: true }));
  const given = { redlockClients: undefined, clockWindowMs: undefined };
  expect(optionsOf(clients, { driftFactor: 0.01 } as Settings, given)).toMatchObject({
    redlockClients: true,
    clockWindowMs: 0,
  });
});
