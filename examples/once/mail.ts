import { createLocker, loadConfig } from "holdfast";

import { db } from "./db.ts";

const locker = createLocker(loadConfig());

export function sendMail(id: number): Promise<string> {
  return locker.using(`mail:${id}`, async () => {
    const started = await db.query(
      "UPDATE mails SET state = 'sending' WHERE id = $1 AND state = 'new' RETURNING address, body",
      [id],
    );
    if (started.rows.length === 0)
      return (await db.query("SELECT state FROM mails WHERE id = $1", [id])).rows[0].state;

    const response = await fetch("https://mail.example/send", {
      method: "POST",
      body: JSON.stringify(started.rows[0]),
    });
    if (response.status >= 500) throw new Error(`mail ${id}: HTTP ${response.status}`); // Outcome unknown.

    const state = response.ok ? "sent" : "new"; // A rejected email can be retried.
    await db.query("UPDATE mails SET state = $2 WHERE id = $1", [id, state]);
    return state;
  });
}
