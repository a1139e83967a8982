/** Validates scenarios at run time: a typo in JavaScript or JSON could otherwise pass by checking nothing. */
import type { ClusterPlan, Expectation, LockerPlan, Outcome, Scenario, Step, Work } from "./scenario.ts";
import { placeholderObjection } from "../real/variables.ts";
import { headerObjection, requestObjection } from "../traffic/requests.ts";
import { SUBJECT } from "../subject/subject.ts";
import { type Cast, castOf } from "./cast.ts";
import { FACTS, isAboutNetwork, repairOf } from "./faults.ts";
import {
  amount,
  byName,
  fields,
  file,
  flag,
  isObject,
  listOf,
  oneOf,
  range,
  type Rule,
  text,
  whole,
} from "./rules.ts";

type Fields<T> = Readonly<Record<keyof T, Rule>>;

const KINDS: readonly string[] = ["mutex", "counter", "register", "herd", "long-hold"];

const CLUSTER: Fields<ClusterPlan> = {
  nodes: whole(1),
  aof: flag,
  args: listOf(text),
  failover: oneOf(["sentinel", "address"]),
};

const LOCKER: Fields<LockerPlan> = {
  mode: oneOf(["quorum", "single", "cluster"]),
  ttlMs: amount(1),
  maxTtlMs: amount(1),
  quarantineTtlMs: amount(1),
  clockWindowMs: amount(),
  nodeTimeoutMs: amount(1),
  restartGuard: oneOf(["strict", "trust"]),
  addressMoveMs: amount(),
};

function textWithout(objectionTo: (text: string) => string | undefined): Rule {
  return (value, place) => {
    if (typeof value !== "string") return text(value, place);
    const objection = objectionTo(value);
    return objection === undefined ? [] : [`${place} ${objection}`];
  };
}

const variables: Rule = (value, place) =>
  isObject(value)
    ? Object.entries(value).flatMap(([name, each]) =>
        textWithout(placeholderObjection)(each, `${place}.${name}`),
      )
    : fields({})(value, place);

const WORK: Fields<Work> = {
  kind: oneOf(KINDS),
  module: file,
  program: listOf(text, 1),
  command: listOf(text, 1),
  env: variables,
  requests: listOf(textWithout(requestObjection), 1),
  headers: listOf(textWithout(headerObjection), 1),
  load: text,
  clients: whole(1),
  contenders: whole(1),
  sectionMs: range,
  restMs: range,
  waitMs: amount(),
  extend: flag,
  permits: whole(1),
  readers: whole(0),
};

const EVENTS = ["asked", "acquired", "extended", "lost", "released", "every node"];

function cueRule({ nodes, clients }: Cast): Rule {
  const client = whole(1, clients);
  const node = whole(1, nodes);
  const event = fields({ client, has: oneOf(EVENTS), times: whole(1) }, ["client", "has"]);
  const required = (known: Record<string, Rule>) => fields(known, Object.keys(known));
  const moment = oneOf(["before it arrives", "before its reply"]);
  const request = required({ client, node, request: oneOf(["acquire", "extend", "release"]), moment });
  const notice = required({ client, node, hears: oneOf(["a release"]) });
  return (value, place) => {
    if (isObject(value) && "holds" in value) return required({ holds: oneOf(["any client"]) })(value, place);
    if (isObject(value) && "primary" in value) return required({ primary: node })(value, place);
    if (isObject(value) && "hears" in value) return notice(value, place);
    return (isObject(value) && ("node" in value || "request" in value) ? request : event)(value, place);
  };
}

/** `catches`: a step catches a holder, for whom an empty list of clients stands. */
type FormCast = Cast & { readonly catches: boolean };

function faultRule(cast: FormCast): Rule {
  const [nodes, clients] = [
    listOf(whole(1, cast.nodes), 1),
    listOf(whole(1, cast.clients), cast.catches ? 0 : 1),
  ];
  const rules = Object.entries(FACTS).map(([name, { needs, passes, amounts = passes ? ["ms"] : [] }]) => {
    const target = needs.endsWith("clients") ? { clients } : { nodes };
    const isNetwork = needs === "break connections" || needs === "lose packets";
    // A clock can step back, so `ms` may be negative.
    const numbers = Object.fromEntries(
      amounts.map((field) => [field, amount(field === "ms" ? -Infinity : 0)]),
    );
    const known = { do: text, ...numbers, ...target, ...(isNetwork && { clients }) };
    return [name, fields(known, Object.keys(target))] as const;
  });
  return byName("do", Object.fromEntries(rules));
}

function outcomeRule(clients: number, steps: number): Rule {
  const [client, afterStep, count] = [whole(1, clients), whole(1, steps), whole(0)];
  const known: Readonly<Record<Outcome["is"], Rule>> = {
    kept: fields({ is: text, client }, ["client"]),
    "told in time": fields({ is: text, client }, ["client"]),
    leases: fields({ is: text, atLeast: count, atMost: count, client, afterStep, withinMs: amount(1) }),
    overlap: fields({ is: text, atMostMs: amount() }, ["atMostMs"]),
    "nothing granted": fields({ is: text, afterStep, forMs: amount(1) }, ["afterStep", "forMs"]),
    "refused with": fields({ is: text, code: text }, ["code"]),
    "everybody had a turn": fields({ is: text }),
    "no lost update": fields({ is: text }),
    "late writes refused": fields({ is: text, atLeast: whole(1) }, ["atLeast"]),
  };
  return byName("is", known);
}

function scenarioRule(cast: FormCast, steps: number): Rule {
  const step: Fields<Step> = {
    once: cueRule(cast),
    afterMs: amount(),
    fault: faultRule(cast),
    forMs: amount(),
    untilExpiry: flag,
    untilFailure: fields({ withinMs: amount(1), otherwise: faultRule(cast) }, ["withinMs"]),
    repeat: fields({ times: whole(1), withinMs: amount(1) }, ["times", "withinMs"]),
  };
  const expectation: Fields<Expectation> = {
    breaks: text,
    outcomes: listOf(outcomeRule(cast.clients, steps)),
    check: (value, place) => (Array.isArray(value) ? listOf(text, 1) : file)(value, place),
    asApplication: flag,
  };
  const scenario: Fields<Scenario> = {
    name: text,
    title: text,
    rows: listOf(whole(1)),
    cluster: fields(CLUSTER),
    locker: fields(LOCKER),
    work: fields(WORK),
    steps: listOf(fields(step, ["fault"])),
    afterMs: amount(),
    expect: fields(expectation),
  };
  return fields(scenario, ["name", "title", "work", "steps", "expect"]);
}

/** Empty if the scenario is valid. */
export function scenarioErrors(scenario: unknown): string[] {
  const form = (isObject(scenario) ? scenario : {}) as Partial<Scenario>;
  const planned = castOf({ ...form, work: form.work ?? {} });
  // Invalid counts are reported separately.
  const cast = { nodes: numberOr(planned.nodes, Infinity), clients: numberOr(planned.clients, Infinity) };
  const steps = Array.isArray(form.steps) ? form.steps.length : 0;
  const catches = steps > 0 && form.steps?.some(catchesHolder) === true;
  const wrong = scenarioRule({ ...cast, catches }, steps)(scenario, "");
  return wrong.length > 0 ? wrong : ineffectiveFields(form as Scenario, cast);
}

function catchesHolder(step: unknown): boolean {
  return isObject(step) && isObject(step["once"]) && "holds" in step["once"];
}

function numberOr(value: unknown, otherwise: number): number {
  return Number.isSafeInteger(value) ? (value as number) : otherwise;
}

const PACE = ["contenders", "sectionMs", "restMs", "waitMs", "extend", "permits", "readers"] as const;
const TRAFFIC = ["requests", "headers", "load"] as const;

/** The fields that each kind of work ignores. */
const IGNORED: Readonly<Record<string, readonly (keyof Work)[]>> = {
  kind: ["env", ...TRAFFIC],
  module: [...PACE, ...TRAFFIC],
  program: PACE,
  command: ["contenders", "restMs", "permits", "readers", "env", ...TRAFFIC],
};

/** Finds valid fields that have no effect in this combination. */
function ineffectiveFields(scenario: Scenario, cast: Cast): string[] {
  const { kind, module, program, command } = scenario.work;
  const [way, ...others] = Object.entries({ kind, module, program, command }).filter(
    ([, value]) => value !== undefined,
  );
  if (way === undefined || others.length > 0) return ["work needs one of kind, module, program and command"];
  const ignored = (IGNORED[way[0]] ?? []).filter((field) => scenario.work[field] !== undefined);
  if (ignored.length > 0) return ignored.map((field) => `work.${field} has no effect with work.${way[0]}`);
  return [
    ...workObjections(scenario.work, cast),
    ...planObjections(scenario, cast),
    ...failoverObjections(scenario, cast),
    ...holderObjections(scenario),
    ...ineffectiveOutcomes(scenario),
  ];
}

function* workObjections(
  { kind, contenders, readers = 0, permits, headers, requests }: Work,
  { clients }: Cast,
) {
  if (headers !== undefined && requests === undefined)
    yield "work.headers has no effect without work.requests";
  if (contenders !== undefined && kind !== "herd")
    yield `work.contenders has no effect with the kind "${kind}": it is for "herd"`;
  if (readers > 0 && permits !== undefined)
    yield "work.readers has no effect with work.permits: a semaphore has no readers";
  if (readers > clients) yield `work.readers is ${readers}, and there are ${clients} clients`;
}

function* planObjections({ locker = {}, cluster, steps }: Scenario, { nodes }: Cast) {
  const wanted = cluster?.nodes ?? nodes;
  if (locker.mode === "cluster" && wanted !== nodes)
    yield 'cluster.nodes has no effect with the mode "cluster": it has 6';
  if (locker.mode === "single" && wanted > 1 && cluster?.failover === undefined)
    yield 'the mode "single" has one node: leave out cluster.nodes, or set it to 1';
  yield* repairObjections(steps);
}

function* repairObjections(steps: readonly Step[]) {
  for (const [index, { fault, forMs }] of steps.entries())
    if (forMs !== undefined && repairOf(fault) === undefined)
      yield `steps[${index}].forMs has no effect with "${fault.do}", which nothing undoes`;
}

function* failoverObjections({ locker, cluster, steps }: Scenario, { nodes }: Cast) {
  if (cluster?.failover === undefined) return;
  if (locker?.mode !== "single") yield 'cluster.failover needs the mode "single"';
  if (nodes < 2) yield "cluster.failover needs at least 2 nodes: a primary and a replica";
  yield* failoverStepObjections(steps, cluster.failover);
}

function* failoverStepObjections(steps: readonly Step[], failover: ClusterPlan["failover"]) {
  for (const [index, { once, fault }] of steps.entries()) {
    if (fault.do === "become the primary" && fault.nodes.length > 1)
      yield `steps[${index}].fault.nodes must be one node for "become the primary"`;
    const wired = [...(isAboutNetwork(fault) ? fault.nodes : []), once && "node" in once ? once.node : 1];
    if (failover === "address" && wired.some((node) => node > 1))
      yield `steps[${index}] has no effect on the network: clients use one address, which is node 1`;
  }
}

function* holderObjections({ work, steps, expect }: Scenario) {
  const first = steps.findIndex(catchesHolder);
  if ((work.module ?? work.program) === undefined) {
    const failing = steps.findIndex(({ untilFailure }) => untilFailure !== undefined);
    if (failing >= 0) yield `steps[${failing}].untilFailure needs work.module or work.program`;
    if (first >= 0) yield `steps[${first}].once.holds needs work.module or work.program`;
    if (expect.asApplication === true) yield "expect.asApplication needs work.module or work.program";
  }
  yield* holderStepObjections(steps, first);
}

/** `first`: the first step that catches a holder, or -1. */
function* holderStepObjections(steps: readonly Step[], first: number) {
  for (const [index, { fault, untilExpiry, untilFailure }] of steps.entries()) {
    if (untilExpiry === true && untilFailure !== undefined)
      yield `steps[${index}] has untilExpiry and untilFailure: give one of them`;
    const needsHolder = untilExpiry === true || ("clients" in fault && fault.clients?.length === 0);
    if (needsHolder && (first < 0 || index < first))
      yield `steps[${index}] refers to a holder, and no step has caught one with once.holds`;
  }
}

function* ineffectiveOutcomes({ work: { kind }, expect }: Scenario) {
  const outcomes = (expect.outcomes ?? []).map(({ is }) => is);
  if (expect.outcomes?.some((each) => each.is === "leases" && each.withinMs && !each.afterStep))
    yield 'expect "leases" needs afterStep, from which withinMs counts';
  if (outcomes.includes("no lost update") && kind !== "counter")
    yield 'expect "no lost update" checks nothing: only the kind "counter" counts';
  if (outcomes.includes("everybody had a turn") && kind !== "herd")
    yield 'expect "everybody had a turn" is for the kind "herd"';
}

/** Throws a `RangeError` that names the scenario and everything that is wrong with it. */
export function checkScenario(scenario: Scenario): void {
  const wrong = isObject(scenario) && SUBJECT in scenario ? [] : scenarioErrors(scenario);
  if (wrong.length === 0) return;
  const name =
    isObject(scenario) && typeof scenario.name === "string" ? ` ${JSON.stringify(scenario.name)}` : "";
  throw new RangeError(`the scenario${name} is wrong: ${wrong.join("; ")}`);
}
