import { createLocker, loadConfig } from "holdfast";

import { db } from "./db.ts";

const locker = createLocker(loadConfig());

export function closeDay(day: string, makeReport: (day: string) => Promise<string>): Promise<void> {
  return locker.using(`close:${day}`, { waitMs: Infinity }, async () => {
    const { rows } = await db.query("SELECT 1 FROM reports WHERE day = $1", [day]);
    if (rows.length > 0) return;
    const report = await makeReport(day); // May run twice, so avoid side effects.
    await db.query("INSERT INTO reports (day, report) VALUES ($1, $2) ON CONFLICT DO NOTHING", [day, report]);
  });
}
