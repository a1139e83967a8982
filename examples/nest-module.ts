/** NestJS: methods that run under a lock, and a job that runs on one machine. */
import "reflect-metadata";

import { Injectable, Module } from "@nestjs/common";
import { NestFactory } from "@nestjs/core";

import { loadConfig } from "holdfast";
import { currentLease, HoldfastModule, Locked, OncePer } from "holdfast/nestjs";

@Injectable()
class Invoices {
  @Locked((id: number) => `invoice:${id}`, { waitMs: 30_000 })
  async charge(id: number): Promise<string> {
    return chargeOnce(id, currentLease()!);
  }

  @OncePer("day") // Put your @Cron decorator above this one.
  async remind(): Promise<string> {
    return "reminded";
  }
}

@Module({ imports: [HoldfastModule.forRoot(loadConfig())], providers: [Invoices] })
class AppModule {}

const app = await NestFactory.createApplicationContext(AppModule, { logger: ["error"] });
app.enableShutdownHooks(); // Closes the locker on SIGTERM.

// From here on: two processes, with five calls for an invoice and one reminder each.
import type { Lease } from "holdfast";

import cluster from "node:cluster";
import { once } from "node:events";
import { fileURLToPath } from "node:url";

/** A payment without a database. */
const charged = new Set<number>();
const fences: number[] = [];
async function chargeOnce(id: number, lease: Lease): Promise<string> {
  fences.push(lease.fence);
  if (charged.has(id)) return "charged before";
  await new Promise((resolve) => setTimeout(resolve, 5));
  charged.add(id);
  return "charged";
}

type Done = readonly [fences: readonly number[], said: readonly string[]];
const invoices = app.get(Invoices);
async function work(): Promise<Done> {
  const calls = Array.from({ length: 5 }, () => invoices.charge(process.pid));
  return [fences, await Promise.all([...calls, invoices.remind()])];
}

if (cluster.isPrimary) {
  cluster.setupPrimary({ exec: fileURLToPath(import.meta.url) });
  const other = once(cluster.fork(), "message") as Promise<[Done]>;
  const done = [await work(), (await other)[0]];
  const times = (word: string) => done.flatMap(([, said]) => said).filter((said) => said === word).length;
  const leases = new Set(done.flatMap(([each]) => each)).size;
  console.log(`${leases} leases, ${times("charged")} charges, ${times("reminded")} reminder`);
} else {
  process.send?.(await work());
  process.disconnect?.();
}
await app.close();
