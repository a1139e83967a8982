/** For each fault: the ability it needs, its repair, the condition it causes, and whether it loses data. */
import type { Condition } from "../../history/history.ts";
import type {
  ClientFault,
  ClockFault,
  ClusterFault,
  FailoverFault,
  Fault,
  NetworkFault,
  Scenario,
} from "./scenario.ts";

/** What a world may be able to do to its nodes, its network and its clients. */
export type Ability =
  | "end and stop servers"
  | "change data folders"
  | "command servers"
  | "command a Redis Cluster"
  | "fail over servers"
  | "set clocks of servers"
  | "break connections"
  | "lose packets"
  | "end and stop clients"
  | "set clocks of clients";

/**
 * The faults of the scenario `no-lock`. After `take the keys`, a stranger takes each contended key as soon as it is free, and keeps it.
 * `forbid writes` takes the default user's permission for writes and scripts. holdfast/chaos exports `Fault`, which therefore gets no new
 * variants: a program may switch over all of them.
 */
type NoLockAction = "take the keys" | "free the keys" | "forbid writes";
type Action = Fault["do"] | NoLockAction;

export function noLockFault(action: NoLockAction, nodes: readonly number[]): Fault {
  return { do: action as Action, nodes } as Fault;
}

export function actionOf<T extends Fault>(fault: T): T["do"] | NoLockAction {
  return fault.do;
}

interface FaultFacts {
  readonly needs: Ability;
  /** The condition of the targets, until the fault is undone. */
  readonly condition?: Condition;
  /** The conditions that the fault ends. */
  readonly cures?: readonly Condition[];
  readonly undoneBy?: Action;
  /** Its numeric fields; a fault that `passes` always has `ms`. */
  readonly amounts?: readonly ("ms" | "jitterMs" | "rate" | "percent")[];
  /** The fault ends by itself after its `ms`. */
  readonly passes?: true;
  /** `disk`: the node forgets only what is not on disk. */
  readonly forgets?: "always" | "disk";
}

const RESTARTED: readonly Condition[] = ["down", "hung", "demoted", "full", "locked"];
const CUT_OFF: FaultFacts = {
  needs: "break connections",
  undoneBy: "heal the network",
  condition: "cut off",
};
const WRONG_CLOCK: FaultFacts = {
  needs: "set clocks of servers",
  condition: "clock off",
  undoneBy: "set the clock right",
};

export const FACTS: Readonly<Record<Action, FaultFacts>> = {
  kill: { needs: "end and stop servers", condition: "down", undoneBy: "restart" },
  restart: { needs: "end and stop servers", cures: RESTARTED, forgets: "disk" },
  "restart empty": { needs: "end and stop servers", cures: RESTARTED, forgets: "always" },
  "lose power": { needs: "change data folders", cures: RESTARTED, forgets: "always" },
  "keep a snapshot": { needs: "change data folders" },
  "restore the snapshot": { needs: "change data folders", cures: RESTARTED, forgets: "always" },
  "replace by another server": { needs: "end and stop servers", cures: RESTARTED, forgets: "always" },
  "load slowly": { needs: "command servers", condition: "hung", passes: true },
  pause: { needs: "end and stop servers", condition: "hung", undoneBy: "resume" },
  resume: { needs: "end and stop servers", cures: ["hung"] },
  flush: { needs: "command servers", forgets: "always" },
  "flush scripts": { needs: "command servers" },
  demote: { needs: "command servers", condition: "demoted", undoneBy: "promote" },
  promote: { needs: "command servers", cures: ["demoted"] },
  "take the master's place": { needs: "command a Redis Cluster" },
  "take the slot": { needs: "command a Redis Cluster" },
  "become the primary": { needs: "fail over servers" },
  "become a replica": { needs: "fail over servers" },
  isolate: { needs: "fail over servers", condition: "cut off", undoneBy: "end the isolation" },
  "end the isolation": { needs: "fail over servers", cures: ["cut off"] },
  "fill memory": { needs: "command servers", condition: "full", undoneBy: "free memory" },
  "free memory": { needs: "command servers", cures: ["full"] },
  evict: { needs: "command servers", condition: "full", undoneBy: "free memory" },
  "pause writes": { needs: "command servers", condition: "hung", passes: true },
  sleep: { needs: "command servers", condition: "hung", passes: true },
  "run a busy script": { needs: "command servers", condition: "hung", passes: true },
  "require a password": { needs: "command servers", condition: "locked", undoneBy: "allow everybody" },
  "forbid scripts": { needs: "command servers", condition: "locked", undoneBy: "allow everybody" },
  "forbid writes": { needs: "command servers", condition: "locked", undoneBy: "allow everybody" },
  "take the keys": { needs: "command servers", undoneBy: "free the keys" },
  "free the keys": { needs: "command servers" },
  "hang up on listeners": { needs: "command servers" },
  "forbid notices": { needs: "command servers", undoneBy: "allow everybody" },
  "forge notices": { needs: "command servers", passes: true },
  "limit clients": { needs: "command servers", condition: "locked", undoneBy: "restart" },
  "allow everybody": { needs: "command servers", cures: ["locked"] },

  "step the clock": { ...WRONG_CLOCK, amounts: ["ms"] },
  "swing the clock": { ...WRONG_CLOCK, amounts: ["ms"] },
  "run the clock at": { ...WRONG_CLOCK, amounts: ["rate"] },
  "set the clock right": { needs: "set clocks of servers", cures: ["clock off"] },

  cut: CUT_OFF,
  "drop requests": CUT_OFF,
  "drop replies": CUT_OFF,
  "hold requests": CUT_OFF,
  "hold replies": CUT_OFF,
  delay: { ...CUT_OFF, condition: "slow", amounts: ["ms", "jitterMs"] },
  chop: { ...CUT_OFF, condition: "slow" },
  "reset connections": { needs: "break connections" },
  "reset before the reply": { needs: "break connections" },
  "refuse connections": CUT_OFF,
  "swallow connections": CUT_OFF,
  "lose packets": {
    needs: "lose packets",
    condition: "slow",
    amounts: ["percent"],
    undoneBy: "lose no packets",
  },
  "lose no packets": { needs: "lose packets", cures: ["slow"] },
  "heal the network": { needs: "break connections", cures: ["cut off", "slow"] },

  stop: { needs: "end and stop clients", condition: "stopped", undoneBy: "continue" },
  continue: { needs: "end and stop clients", cures: ["stopped"] },
  block: { needs: "end and stop clients", condition: "blocked", passes: true },
  "kill a client": { needs: "end and stop clients", condition: "down", undoneBy: "start anew" },
  "start anew": { needs: "end and stop clients", cures: ["down", "stopped", "blocked"] },
  "step a client's clock": { needs: "set clocks of clients", amounts: ["ms"] },
};

/** Faults that only undo others. A restart may lose data. */
export const REPAIRS: ReadonlySet<string> = new Set<string>(
  Object.values(FACTS).flatMap(({ undoneBy = "restart" }) => (undoneBy === "restart" ? [] : [undoneBy])),
);

export function factsOf(fault: Fault): FaultFacts {
  return FACTS[fault.do];
}

/** The fault that undoes this one; undefined if none is needed. */
export function repairOf(fault: Fault): Fault | undefined {
  const { undoneBy } = factsOf(fault);
  return undoneBy === undefined ? undefined : ({ ...fault, do: undoneBy } as Fault);
}

/** Whether the fault starts its servers anew, with or without their data. */
export function restarts(fault: Fault): boolean {
  return factsOf(fault).cures === RESTARTED;
}

function faultsIn(steps: Scenario["steps"]): Fault[] {
  return steps.flatMap(({ fault, untilFailure }) => [fault, untilFailure?.otherwise ?? []].flat());
}

export function needsOf({ steps, locker }: Scenario): ReadonlySet<Ability> {
  const needs = new Set<Ability>(faultsIn(steps).map((fault) => factsOf(fault).needs));
  for (const { once } of steps) if (once !== undefined && "node" in once) needs.add("break connections");
  if (steps.some(({ once }) => once !== undefined && "primary" in once))
    needs.add(locker?.mode === "cluster" ? "command a Redis Cluster" : "fail over servers");
  return needs;
}

/** Holdfast fails a call at once then, since waiting will not help. */
export function needsOperator(fault: Fault): boolean {
  return actionOf(fault) === "forbid writes" || fault.do === "forbid scripts";
}

export function isAboutClients(fault: Fault): fault is ClientFault {
  return "clients" in fault && !("nodes" in fault);
}

export function isAboutNetwork(fault: Fault): fault is NetworkFault {
  const { needs } = factsOf(fault);
  return needs === "break connections" || needs === "lose packets";
}

export function isAboutRedisCluster(fault: Fault): fault is ClusterFault {
  return factsOf(fault).needs === "command a Redis Cluster";
}

export function isAboutFailover(fault: Fault): fault is FailoverFault {
  return factsOf(fault).needs === "fail over servers";
}

export function isAboutClocks(fault: Fault): fault is ClockFault {
  return factsOf(fault).needs === "set clocks of servers";
}

/** For example `delay 200 ms`. */
export function wordsOf(fault: Fault): string {
  // A repair has the amounts of its fault.
  if (REPAIRS.has(fault.do)) return fault.do;
  const ms = "ms" in fault && fault.ms !== undefined ? ` ${fault.ms} ms` : "";
  const rate = "rate" in fault && fault.rate !== undefined ? ` ${fault.rate}` : "";
  const percent = "percent" in fault && fault.percent !== undefined ? ` ${fault.percent} %` : "";
  return `${fault.do}${ms}${rate}${percent}`;
}

/** For example `n1+n2 for c1`. */
export function targetOf(fault: Fault): string {
  const clients = "clients" in fault ? (fault.clients ?? []).map((client) => `c${client}`) : [];
  const nodes = "nodes" in fault ? fault.nodes.map((node) => `n${node}`) : [];
  return [nodes.join("+"), clients.join("+")].filter((part) => part !== "").join(" for ");
}
