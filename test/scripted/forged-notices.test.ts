/** Whoever may publish on a server can wake a waiter, but not make it flood the servers. */
import { expect, test } from "vitest";

import { client, reasonOf, world } from "./support/sim-world.ts";

test("a flood of forged notifications makes a waiter retry at most about 50 times a second", async () => {
  const here = await world("holder waiter", {}, 3);
  const { simulation } = here;
  const server = simulation.server("n1");
  // The forger repeats a real notice.
  let notice: readonly string[] = [];
  server.onCommand = ({ calls }) => (notice = calls.find(([name]) => name === "PUBLISH") ?? notice);
  const first = await simulation.run(client(here, 0).locker.acquire("k"));
  const turn = client(here, 1).locker.using("k", () => {});
  await simulation.pass(100);
  await simulation.run(Promise.all([first.release(), turn]));
  const [, channel = "", message = ""] = notice;
  const lease = await simulation.run(client(here, 0).locker.acquire("k", { autoExtend: true }));
  const waitMs = 3_000;
  const waiting = reasonOf(client(here, 1).locker.acquire("k", { waitMs }));
  await simulation.pass(10);

  for (let ms = 0; ms < waitMs; ms += 5) {
    server.publish(channel, message);
    await simulation.pass(5);
  }

  const error = await simulation.run(waiting);
  expect(error).toMatchObject({ code: "ACQUIRE_TIMEOUT" });
  const { attempts } = error as { attempts: number };
  expect(attempts).toBeGreaterThan(20); // Without delivered notices, this test would prove nothing.
  expect(attempts).toBeLessThan((waitMs / 1_000) * 50 + 30);
  expect(lease.isHeld()).toBe(true);
});
