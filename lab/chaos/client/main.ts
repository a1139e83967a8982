#!/usr/bin/env node
/** A scenario's client process. It records CLOCK_MONOTONIC, which all processes share and fake wall clocks do not affect. */
import { subscribe } from "node:diagnostics_channel";

import { CHANNEL_NAME, createLocker, type HoldfastEvent } from "../../../src/index.ts";
import { messageOf, withDefaults } from "../../../src/for-lab.ts";
import { hideSecrets } from "../../hide-secrets.ts";
import { Prng } from "../../sim/prng.ts";
import { takeTurns, type TurnsPlan } from "../load/turns.ts";
import { monotonicMs } from "../machine/monotonic.ts";
import { serveClient } from "../machine/processes.ts";
import { watchOwnStalls } from "../machine/stalls.ts";
import { sleep } from "../machine/wait-for.ts";
import { remoteResource } from "./resource.ts";
import type { ClientTerms } from "./terms.ts";
import { UserCodeWatch } from "./user-code.ts";
import { participant } from "./participant.ts";
import { workerIn } from "./worker.ts";

hideSecrets();
const terms = JSON.parse(process.argv[2] ?? "{}") as ClientTerms;
const { ttlMs, clockWindowMs } = withDefaults(terms.locker);
const prng = new Prng(`${terms.seed}/${terms.name}/${terms.life}`);
const nameOf = (address: string): string => terms.nodeNames[address] ?? address;
const { name, life, quorum, work } = terms;
const watch = work.module === undefined ? undefined : new UserCodeWatch(terms, (note) => tell("note", note));
const worker = work.module === undefined ? undefined : workerIn(work.module);

const tell = serveClient({
  ready: () => Promise.all([locker.ready(), worker]).then(() => {}),
  init: () => locker.init(),
  begin: () => client.begin(),
  end: () => client.end(),
  confirm: (waitMs) => client.confirm(Number(waitMs)),
  block: (ms) => block(Number(ms)),
  /** For `holdfast bench`, which creates its own lockers. */
  turns: (plan) => takeTurns(plan as TurnsPlan),
  close: () => locker.close(),
});

worker?.catch((error: unknown) =>
  tell("defect", `the worker of ${name} cannot be loaded: ${messageOf(error)}`),
);
watchOwnStalls((stall) => tell("stall", stall));

const locker = createLocker({
  ...terms.locker,
  observer: (event) => {
    if (event.type === "node") tell("node", { node: nameOf(event.node), state: event.state });
    else if (worker === undefined) client.heard(event);
  },
});

const record = (event: unknown): void => tell("history", event);
const client = participant(
  {
    ...terms,
    locker,
    resource: remoteResource(terms.resource),
    ledger: {
      client: name,
      life,
      now: monotonicMs,
      record,
      quorum,
      ttlMs,
      clockWindowMs,
      nameOf,
      watch,
    },
    now: monotonicMs,
    sleep,
    random: () => prng.next(),
    refused: (words) => tell("refused", words),
    defective: (words) => tell("defect", words),
  },
  worker && (async (world) => (await worker)(world)),
);
// The channel also carries the events of lockers that a worker creates, from any copy of the package.
if (worker !== undefined) subscribe(CHANNEL_NAME, (event) => client.heard(event as HoldfastEvent));

/** Blocks the event loop, so timers and signal handlers cannot run. */
function block(ms: number): void {
  const end = performance.now() + ms;
  while (performance.now() < end);
}
