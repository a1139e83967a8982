/**
 * Express: responds with 409 while another request holds the lock. Middleware would release the lock when
 * the client disconnects, while the work is still running.
 */
import express from "express";

import { createLocker, loadConfig } from "holdfast";

const locker = createLocker(loadConfig());
const app = express();

app.post("/invoices/:id/charge", async ({ params }, response) => {
  const id = Number(params.id);
  const result = await locker.tryUsing(`invoice:${id}`, (lease) => chargeOnce(id, lease));
  if (result.ran) response.json(result.value);
  else response.sendStatus(409);
});

// From here on: a server, two requests at once, and one later. The payment is a stub.
import type { Lease } from "holdfast";

const charged = new Set<number>();
async function chargeOnce(id: number, _: Lease): Promise<string> {
  if (charged.has(id)) return "charged before";
  await new Promise((resolve) => setTimeout(resolve, 100));
  charged.add(id);
  return "charged";
}
import type { AddressInfo } from "node:net";

const server = app.listen(0);
const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/invoices/42/charge`;
const answers = await Promise.all([1, 2].map(() => fetch(url, { method: "POST" })));
console.log(...answers.map(({ status }) => status).toSorted((a, b) => a - b));
console.log(await (await fetch(url, { method: "POST" })).json());
server.close();
await locker.close();
