/**
 * BullMQ: runs each customer's jobs one at a time. A job whose customer is locked is postponed, which frees
 * the worker for other customers.
 */
import { DelayedError, type Job, Queue, Worker } from "bullmq";

import { createLocker, loadConfig } from "holdfast";

// Jobs need a server with persistence, which a quorum's servers may lack.
const connection = { url: process.env["QUEUE_URL"] ?? "redis://localhost:6379" };
const locker = createLocker(loadConfig());

async function processJob(job: Job<{ customer: string; invoice: number }>, token?: string): Promise<void> {
  // `pay` must be idempotent: BullMQ can start a job twice.
  const { ran } = await locker.tryUsing(`customer:${job.data.customer}`, () => pay(job.data.invoice));
  if (ran) return;
  await job.moveToDelayed(Date.now() + 50, token);
  throw new DelayedError(); // Postponed, not failed.
}

const worker = new Worker("charges", processJob, { connection, concurrency: 4 });

// From here on: a second worker, and twelve jobs, two for each invoice. The payment is a stub.
const atWork = new Set<string>();
const charged = new Set<number>();
let [most, charges] = [0, 0];
async function pay(invoice: number): Promise<void> {
  if (charged.has(invoice)) return;
  const customer = customerOf(invoice);
  most = Math.max(most, atWork.has(customer) ? 2 : 1);
  atWork.add(customer);
  await new Promise((resolve) => setTimeout(resolve, 10));
  charges++;
  charged.add(invoice);
  atWork.delete(customer);
}
const customerOf = (invoice: number) => (invoice % 2 === 0 ? "anna" : "ben");
const second = new Worker("charges", processJob, { connection, concurrency: 4 });
const queue = new Queue("charges", { connection });
const invoices = Array.from({ length: 12 }, (_, index) => index % 6);
await queue.addBulk(
  invoices.map((invoice) => ({ name: "charge", data: { customer: customerOf(invoice), invoice } })),
);
while ((await queue.getCompletedCount()) < 12) await new Promise((resolve) => setTimeout(resolve, 20));
console.log(`${charges} charges, at most ${most} at once for a customer`);
await Promise.all([worker, second, queue].map((each) => each.close()));
await locker.close();
