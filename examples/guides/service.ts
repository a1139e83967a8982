/** A web service that takes a lock for each request. */
import express from "express";

import { createLocker, isHoldfastError, loadConfig } from "holdfast";

const locker = createLocker(loadConfig());
const app = express();

app.post("/wallets/:id/deposit", async ({ params: { id } }, response) => {
  try {
    await locker.using(`wallet:${id}`, { waitMs: 2_000 }, ({ fence }) => deposit(id, fence));
    response.sendStatus(204);
  } catch (error) {
    const code = isHoldfastError(error) ? error.code : undefined;
    // The wallet is busy, or Redis is away. The work didn't start, so the client may retry.
    if (code === "ACQUIRE_TIMEOUT") return void response.sendStatus(409);
    if (code === "QUORUM_UNREACHABLE") return void response.sendStatus(503);
    console.error(error); // Your own error, or LEASE_LOST: the work may have happened.
    response.sendStatus(500);
  }
});

await locker.ready(); // Waits through a quarantine. Rejects if Redis can't grant locks.
const server = app.listen(process.env["PORT"] ?? 3000);
process.once("SIGTERM", () => server.close(() => void locker.close()));

// From here on: what your application supplies.
declare function deposit(id: string, fence: number): Promise<void>;
