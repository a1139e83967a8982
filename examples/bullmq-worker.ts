/**
 * BullMQ: runs each customer's jobs one at a time. A job whose customer is locked is postponed, which frees
 * the worker for other customers.
 */
import { setTimeout as sleep } from "node:timers/promises";

import { DelayedError, type Job, Queue, Worker } from "bullmq";

import { createLocker, HoldfastError, loadConfig } from "holdfast";

// Jobs need a server with persistence, which a quorum's servers may lack.
const connection = { url: process.env["QUEUE_URL"] ?? "redis://localhost:6379" };
const locker = createLocker(loadConfig());

// These errors are not the job's fault, so they must not use up its attempts.
const LOCK_TROUBLE = ["QUORUM_UNREACHABLE", "LEASE_LOST", "ACQUIRE_TIMEOUT"];

async function processJob(job: Job<{ customer: string; invoice: number }>, token?: string): Promise<void> {
  let isDone = false;
  try {
    await locker.tryUsing(`customer:${job.data.customer}`, async () => {
      await pay(job.data.invoice); // Must be idempotent: after a crash, BullMQ starts the job again.
      isDone = true;
    });
  } catch (error) {
    if (!(error instanceof HoldfastError && LOCK_TROUBLE.includes(error.code))) throw error;
    console.error(`job ${job.id}: ${error.message}`);
    await sleep(1_000); // In a long outage, calls fail at once. Don't race through the queue.
  }
  if (isDone) return;
  await job.moveToDelayed(Date.now() + 50, token);
  throw new DelayedError(); // Postponed, not failed.
}

// By default, BullMQ fails a job for good when its worker dies for the second time.
const worker = new Worker("charges", processJob, { connection, concurrency: 4, maxStalledCount: 10 });

async function stop(): Promise<void> {
  await worker.close(); // Waits for the running jobs.
  await locker.close();
  process.exit();
}
process.once("SIGTERM", () => void stop());

// From here on: a second worker, and twelve jobs, two for each invoice. The payment is a stub.
const atWork = new Set<string>();
const charged = new Set<number>();
let [most, charges] = [0, 0];
async function pay(invoice: number): Promise<void> {
  if (charged.has(invoice)) return;
  const customer = customerOf(invoice);
  most = Math.max(most, atWork.has(customer) ? 2 : 1);
  atWork.add(customer);
  await sleep(10);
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
while ((await queue.getCompletedCount()) < 12) await sleep(20);
console.log(`${charges} charges, at most ${most} at once for a customer`);
await Promise.all([worker, second, queue].map((each) => each.close()));
await locker.close();
