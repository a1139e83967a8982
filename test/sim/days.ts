/** `npm run sim -- --days`: ordinary days, with one line for each day that has a finding. */
import { parseArgs } from "node:util";

import { groupedBy } from "../../lab/history/history.ts";
import { type Day, dayOf } from "../../lab/sim/days/day.ts";
import { runDay } from "../../lab/sim/days/run-day.ts";

const HELP = `usage: npm run sim -- --days [options]

  --seeds N    how many days (default 100)
  --from S     the first seed (default 1)
  --only TEXT  skip the days whose description lacks this text, such as "rounds"
  --seed S     show every finding of one day; with --calls, every call too`;

function described({ layout, work, zonesMs, troubles }: Day): string {
  return `${layout}, ${work}, zones ${zonesMs} ms apart, ${troubles.join(", ") || "calm"}`;
}

function counted(names: readonly string[]): string {
  return [...groupedBy(names, (name) => name)].map(([name, { length }]) => `${length} ${name}`).join(", ");
}

/** Resolves to the exit code, as `holdfast sim` does. */
export async function daysCommand(args: string[]): Promise<number> {
  const [text, flag] = [{ type: "string" }, { type: "boolean" }] as const;
  const options = { days: flag, help: flag, calls: flag, seeds: text, from: text, only: text, seed: text };
  const { help, calls, seed, only = "", ...range } = parseArgs({ args, options }).values;
  const [from, count] = [Number(range.from ?? 1), Number(range.seeds ?? 100)];
  const days = (
    seed === undefined ? Array.from({ length: count }, (_, index) => String(from + index)) : [seed]
  )
    .map(dayOf)
    .filter((day) => described(day).includes(only));
  if (help === true || days.length === 0 || !Number.isSafeInteger(from)) {
    console.log(HELP);
    return help === true ? 0 : 2;
  }
  const total = { calls: 0, lostLeases: 0, redDays: 0, properties: [] as string[] };
  for (const day of days) {
    const run = await runDay(day);
    const properties = run.findings.map(({ property }) => property);
    total.calls += run.calls.length;
    total.lostLeases += run.lostLeases;
    total.redDays += Math.min(1, properties.length);
    total.properties.push(...new Set(properties));
    if (calls === true)
      for (const call of [...run.calls, ...run.controls].sort((a, b) => a.began - b.began))
        console.log(JSON.stringify(call));
    if (properties.length > 0 || seed !== undefined)
      console.log(`--seed ${day.seed} (${described(day)}): ${counted(properties) || "no finding"}`);
    if (seed !== undefined)
      for (const { property, at, detail } of run.findings)
        console.log(`${property} at ${at.toFixed(1)} ms: ${detail}`);
  }
  console.log(`\n${days.length} days, ${total.calls} calls, ${total.lostLeases} lost leases (not judged)`);
  console.log(
    total.redDays === 0 ? "No finding." : `${total.redDays} days have findings: ${counted(total.properties)}`,
  );
  return total.redDays === 0 ? 0 : 1;
}
