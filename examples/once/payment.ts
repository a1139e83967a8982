import { createLocker, type Lease, loadConfig } from "holdfast";

import { db } from "./db.ts"; // export const db = new pg.Pool();

const locker = createLocker(loadConfig());

export function pay(id: number): Promise<string> {
  return locker.using(`invoice:${id}`, (lease) => chargeOnce(id, lease));
}

export async function chargeOnce(id: number, { fence }: Lease): Promise<string> {
  // 1. Store the fence and read the state in one statement. This shuts out earlier holders.
  const { rows } = await db.query(
    `UPDATE invoices SET fence = $2, state = CASE state WHEN 'open' THEN 'charging' ELSE state END,
       begun = CASE state WHEN 'open' THEN $3 ELSE begun END
     WHERE id = $1 AND fence <= $2 RETURNING state, amount, begun`,
    [id, fence, Date.now()],
  );
  if (rows.length === 0) throw new Error(`invoice ${id} is missing or has a newer holder`);
  const { state, amount, begun } = rows[0];
  if (state !== "charging") return state; // Already charged or cancelled.
  if (Date.now() - begun > 20 * 3_600_000)
    throw new Error(`invoice ${id}: ask the provider whether it is paid`);

  // 2. Charge. Every retry must send the same idempotency key, so never put the fence in it.
  const response = await fetch("https://payments.example/charges", {
    method: "POST",
    headers: { "idempotency-key": `invoice:${id}:${begun}` },
    body: JSON.stringify({ amount }),
  });
  if (!response.ok && response.status !== 402) throw new Error(`invoice ${id}: HTTP ${response.status}`);

  // 3. Record the result. After a declined card (402), the next call gets a new key.
  const next = response.ok ? "charged" : "open";
  await db.query("UPDATE invoices SET state = $3 WHERE id = $1 AND fence = $2", [id, fence, next]);
  return response.ok ? "charged" : "declined";
}
