/**
 * AWS Lambda freezes the process between invocations. The locker lives outside the handler so that its
 * connections are reused.
 */
import { createLocker, type Lease, loadConfig } from "holdfast";

const locker = createLocker(loadConfig());

export async function handler({ invoice }: { readonly invoice: number }): Promise<string> {
  // Returning the promise releases the lock before the freeze.
  return locker.using(`invoice:${invoice}`, (lease) => chargeOnce(invoice, lease)); // See docs/once.md.
}

// From here on: this program starts itself as the function, stops it with SIGSTOP, and wakes it up with SIGCONT.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { fileURLToPath } from "node:url";

async function chargeOnce(_: number, lease: Lease): Promise<string> {
  return lease.isHeld() ? "charged" : "not charged";
}

if (process.send === undefined) {
  const child = spawn(process.execPath, [fileURLToPath(import.meta.url)], {
    stdio: ["ignore", "inherit", "inherit", "ipc"],
  });
  await once(child, "message"); // The function holds a lock, against the advice above.
  child.kill("SIGSTOP");
  const next = await locker.acquire("left-behind", { waitMs: 30_000 }); // Waits for the TTL.
  child.kill("SIGCONT");
  child.send({ fence: next.fence });
  await once(child, "exit");
  await next.release();
  await locker.close();
} else {
  const lease = await locker.acquire("left-behind", { ttlMs: 1_000, autoExtend: true });
  process.send("holds");
  const [{ fence }] = (await once(process, "message")) as [{ fence: number }];
  console.log(
    `after the freeze: held ${lease.isHeld()}, fence is ${lease.fence < fence ? "smaller" : "larger"} than that of the next holder`,
  );
  console.log(`the next call: ${await handler({ invoice: 42 })}`);
  await locker.close();
  process.disconnect?.();
}
