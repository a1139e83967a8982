/** Long random walks through the same events, on up to five servers. They find what no theme has thought of. */
import type { Terms } from "../../src/rules.ts";
import { type Choices, type EventKind, EVENTS, nameOfServer } from "./events.ts";
import { HORIZON_MS as H, type Message, type Setting, termsOf, WINDOW_MS as W, World } from "./world.ts";

/** How often each event is chosen. A table that is restored within its incarnation is outside the promise. */
const WEIGHTS: Readonly<Partial<Record<EventKind, number>>> = {
  acquire: 8,
  extend: 8,
  mend: 2,
  release: 4,
  downgrade: 1,
  keep: 1,
  force: 1,
  detach: 1,
  forget: 1,
  adopt: 3,
  retry: 2,
  pause: 8,
  clock: 2,
  save: 1,
  restart: 1,
  flush: 1,
  evict: 1,
  sweep: 1,
  meet: 6,
  deletePlainKey: 1,
  foreign: 1,
};
const KINDS = Object.entries(WEIGHTS).flatMap(([kind, weight]) =>
  Array<EventKind>(weight).fill(kind as EventKind),
);
const WISHES = [
  {},
  {},
  { isShared: true },
  { ttlMs: 6 * H },
  { ttlMs: H / 2 },
  { keys: ["k", "l"] },
  { keys: ["l"] },
];
const PAUSES_MS = [1, 1, W, 2 * W, H / 2, H - 3 * W - 3, H + 1];
const WRONG_MS = [0, -1.5 * W, 1.5 * W, H / 2, -5 * H, 5 * H];
const STEPS = 80;

export interface Walk {
  readonly leases: number;
  /** The events that lead to a violation. */
  readonly counterexample?: string;
}

/** `below(n)` is a random whole number under n. */
export function walk(parts: Omit<Setting, "terms">, below: (limit: number) => number): Walk {
  const pick = <T>(among: readonly T[]) => among[below(among.length)] as T;
  const terms = termsOf(pick([1, 1, 2, 3, 3, 3, 4, 5]), { hasForeignClients: below(8) === 0 });
  const world = new World({ ...parts, terms });
  const { state, all } = world;
  const wrong = all.slice(parts.rules.quorumOf(terms.servers));
  for (const server of state.servers) server.aheadMs = terms.servers > 1 ? pick([-W / 2, 0, W / 2]) : 0;
  const wishes = Array.from({ length: STEPS }, () => pick(WISHES));
  const choices: Choices = { wishes, faulty: all, aheadMs: WRONG_MS, pausesMs: PAUSES_MS, quorums: [all] };
  const log = [`${terms.servers} servers`];
  const replies: (() => void)[] = [];

  /** A request is lost, delayed, repeated later, or runs now. Its reply is lost, delayed, or read now. */
  const send = (message: Message): string => {
    const fate = pick(["lost", "delayed", "repeated", "muted", "read late", ...Array<string>(12).fill("")]);
    if (fate === "delayed" || fate === "repeated") state.messages.push(message);
    const read = fate === "lost" || fate === "delayed" ? undefined : world.deliver(message);
    if (fate === "read late" && read) replies.push(read);
    else if (fate !== "muted") read?.();
    return `${nameOfServer(message.server)} ${fate}`.trim();
  };

  for (let step = 0; step < STEPS && state.violation === undefined; step++) {
    const kind = pick(KINDS);
    const events = isAllowed(kind, terms)
      ? EVENTS[kind](world, kind === "clock" ? { ...choices, faulty: wrong } : choices)
      : [];
    if (events.length > 0) {
      const [name, happen] = pick(events);
      log.push(`${name} [${(happen(world) ?? []).map(send).join()}]`);
    }
    for (const message of below(6) === 0 ? state.messages.splice(below(state.messages.length), 1) : [])
      log.push(`late ${message.words.join(" ").slice(0, 60)} ${send(message)}`);
    for (const read of below(4) === 0 ? replies.splice(below(replies.length), 1) : []) {
      log.push("a late reply");
      read();
    }
  }
  const leases = state.leases.filter(({ fence }) => fence > 0).length;
  return { leases, ...(state.violation && { counterexample: [...log, state.violation].join("\n") }) };
}

/** Another library compares no clocks, and waits out no quarantine, so it is judged on one server that keeps its plain keys. */
function isAllowed(kind: EventKind, { hasForeignClients, servers }: Terms): boolean {
  return kind !== "foreign" || (hasForeignClients && servers === 1);
}
