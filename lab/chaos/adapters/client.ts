/** An adapter as the client of a scenario. The referee drives its turns, so faults hit only the adapter's process. */
import { Prng } from "../../sim/prng.ts";
import { declareNew } from "../client/declare-new.ts";
import type { ClientTerms } from "../client/terms.ts";
import { between, DEFAULTS } from "../client/work.ts";
import { monotonicMs } from "../machine/monotonic.ts";
import type { ClientProcess } from "../machine/processes.ts";
import { sleep } from "../machine/wait-for.ts";
import { inTurns, type TurnsTerms } from "../client/worker.ts";
import { type Contender, REPLY_MS } from "./contender.ts";

type Terms = Pick<TurnsTerms, "refused" | "defective"> & { readonly fresh: boolean };

export function adapterClient(
  contender: Contender,
  terms: ClientTerms,
  { fresh, refused, defective }: Terms,
): Omit<ClientProcess, "on"> {
  const { adapter, history } = contender;
  const { name, resource, locker, servers, sentinel } = terms;
  const work = inTurns(turnOf(contender, terms), history, {
    name,
    now: monotonicMs,
    sleep,
    refused,
    defective,
  });
  let started: Promise<void> | undefined;
  const ready = () => (started ??= contender.start({ servers, sentinel, client: name, resource, fresh }));
  const methods: Readonly<Record<string, (ms: number) => Promise<void>>> = {
    ...work,
    ready,
    begin: () => ready().then(() => work.begin()),
    // The adapter may use holdfast.
    init: () => declareNew(locker),
    async block(ms) {
      adapter.pause();
      await sleep(ms);
      adapter.resume();
    },
  };
  return {
    pid: adapter.pid,
    call: async (method, ms) => methods[method]?.(Number(ms)),
    pause: () => adapter.pause(),
    resume: () => adapter.resume(),
    kill() {
      void work.end();
      return contender.kill();
    },
  };
}

function turnOf(
  contender: Contender,
  { seed, name, life, key, locker, work }: ClientTerms,
): () => Promise<void> {
  const { sectionMs, waitMs, extend } = { ...DEFAULTS, ...work };
  const ttlMs = Number(locker.ttlMs);
  const prng = new Prng(`${seed}/${name}/${life}`);
  return async () => {
    const [isWorker, keep] = [contender.can("work"), extend && contender.can("keep")];
    const reply = await (isWorker
      ? contender.ask({ do: "work", key, ttlMs, waitMs })
      : contender.acquire({ ttlMs, waitMs, keep, patienceMs: waitMs + REPLY_MS }));
    if (reply?.ok !== true) throw new Error(reply?.why ?? "the adapter did not reply");
    if (isWorker) return;
    await sleep(between(sectionMs, { random: () => prng.next() }));
    await contender.release();
  };
}
