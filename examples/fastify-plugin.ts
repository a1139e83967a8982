/** Fastify: the lock lasts until the work ends, even if the client disconnects. */
import fastify from "fastify";

import { loadConfig } from "holdfast";
import { holdfast } from "holdfast/fastify";

const app = fastify();
await app.register(holdfast, loadConfig());

app.post<{ Params: { id: string } }>("/invoices/:id/charge", ({ params }) => {
  const id = Number(params.id);
  return app.locker.using(`invoice:${id}`, { waitMs: 0 }, (lease) => chargeOnce(id, lease));
});

// From here on: a second route, which waits for the lock, and two requests at once for each of them. The payment is a stub.
import type { Lease } from "holdfast";

const charged = new Set<number>();
async function chargeOnce(id: number, _: Lease): Promise<string> {
  if (charged.has(id)) return "charged before";
  await new Promise((resolve) => setTimeout(resolve, 100));
  charged.add(id);
  return "charged";
}
app.post<{ Params: { id: string } }>("/invoices/:id/remind", ({ params }) =>
  app.locker.using(`invoice:${params.id}`, { waitMs: 5_000 }, (lease) =>
    chargeOnce(-Number(params.id), lease),
  ),
);
for (const action of ["charge", "remind"]) {
  const twice = [1, 2].map(() => app.inject({ method: "POST", url: `/invoices/42/${action}` }));
  const statuses = (await Promise.all(twice)).map(({ statusCode }) => statusCode);
  console.log(action, ...statuses.toSorted((a, b) => a - b));
}
await app.close();
