import { existsSync } from "node:fs";
import { link, rm, writeFile } from "node:fs/promises";

import { createLocker, loadConfig } from "holdfast";

const locker = createLocker(loadConfig());

export function writeOnce(path: string, make: () => Promise<string>): Promise<void> {
  return locker.using(`file:${path}`, async ({ fence }) => {
    if (existsSync(path)) return;
    const draft = `${path}.${fence}`; // Unique to this holder.
    await writeFile(draft, await make(), { flush: true });
    await link(draft, path).catch((error) => {
      if (!existsSync(path)) throw error; // Unlike `rename`, `link` never replaces a file.
    });
    await rm(draft);
  });
}
