/** The damage of an overlap: each holder reads a counter, works, and writes one more, once without fences and once with them. */
import type { Claim } from "../client/client-history.ts";
import { ResourceState } from "../client/resource.ts";
import type { Measurements } from "../results/result.ts";
import type { Site } from "./site.ts";

const WORK_MS = 50;

export class Counter {
  readonly #resource = new ResourceState(() => {});
  #additions = 0;

  /** Reads the counter. Resolves to the function that writes one more, unless a larger fence came in between. */
  async read(fence = 0): Promise<() => Promise<void>> {
    const write = { op: "", key: "", fence };
    await this.#resource.write(write);
    const value = await this.#resource.read("");
    return async () => {
      if (!(await this.#resource.write(write))) return;
      this.#additions++;
      await this.#resource.set("", value + 1);
    };
  }

  async lost(): Promise<number> {
    return this.#additions - (await this.#resource.read(""));
  }
}

/** Counts for every client while it claims the lock, until the world closes. Returns a function that reads the losses. */
export function countUpdates(site: Site): () => Promise<Measurements> {
  const [plain, fenced] = [new Counter(), new Counter()];
  let hasFences = false;
  const claimOf = (client: number): Claim | undefined => {
    const { claim } = site.client(client);
    return site.world.journal.is(`c${client}`, "stopped") || site.now() >= (claim?.until ?? 0)
      ? undefined
      : claim;
  };
  const count = async (client: number): Promise<never> => {
    for (;;) {
      const claim = claimOf(client);
      hasFences ||= claim?.fence !== undefined;
      const writes = claim === undefined ? [] : [await plain.read(), await fenced.read(claim.fence)];
      await site.sleep(WORK_MS);
      // A careful program asks its library again before it writes.
      if (claimOf(client) === claim) for (const write of writes) await write();
    }
  };
  for (const client of site.clients) count(client).catch(() => {});
  return async () => ({
    "lost updates": await plain.lost(),
    "lost with fences": hasFences ? await fenced.lost() : "no fences",
  });
}
