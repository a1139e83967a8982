/** Elects one leader at a time. A real leader works until its signal aborts; these resign after 50 ms. */
import { setTimeout as sleep } from "node:timers/promises";

import { createLocker, loadConfig } from "holdfast";

const end = new AbortController(); // Abort this on SIGTERM.
const terms: { name: string; term: number }[] = [];

async function stand(name: string): Promise<void> {
  await using locker = createLocker(loadConfig());
  const options = { value: name, signal: end.signal };
  while (!end.signal.aborted)
    await locker.lead("scheduler", options, async ({ term, signal }) => {
      terms.push({ name, term });
      await sleep(50, undefined, { signal }); // Work here, and send `term` with every write.
      if (terms.length === 6) end.abort();
    });
}

await Promise.all(["anna", "ben", "cleo"].map(stand));
const isOrdered = terms.every(({ term }, index) => term > (terms[index - 1]?.term ?? 0));
console.log(
  `${new Set(terms.map(({ name }) => name)).size} leaders in ${terms.length} terms, fences ${isOrdered ? "grow" : "do not grow"}`,
);
