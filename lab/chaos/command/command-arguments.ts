/** Parses the arguments of `chaos`. Conflicting options are rejected, so that a CI job does not pass for the wrong reason. */
import { addressesIn, didYouMean } from "../../../src/for-lab.ts";
import { folded } from "../../folded.ts";
import { orUsage, parsedFlags, repeatedFlag, UsageError } from "../../usage.ts";
import type { ApplicationFlags } from "../application/application.ts";
import { TOPOLOGIES } from "../application/topology.ts";
import type { Contestant } from "../compare/contestant.ts";
import type { Script } from "../compare/site.ts";
import { type Limit, LIMIT_NAMES, limitIn, spanIn } from "../judge/limits.ts";
import { drawnSeed } from "../run/run-scenarios.ts";
import type { OwnScenario, Scenario } from "../definition/scenario.ts";
import { SCENARIOS } from "../scenarios/index.ts";
import { placeholderObjection } from "../real/variables.ts";
import { headerObjection, requestObjection } from "../traffic/requests.ts";
import { givenNode } from "../servers/given.ts";
import { type ModesPlan, planOfModes } from "../modes/plan.ts";
import { operationTrials } from "../operations/trials.ts";
import { SCRIPTS } from "../compare/comparison.ts";
import { locksOfProject, type UserLock } from "../compare/contestants.ts";
import type { ScenarioRecord } from "../results/record.ts";
import { summaryIn } from "../results/stored-summary.ts";
import { topologiesWith } from "../application/suite.ts";

export const HELP: string = `usage: holdfast chaos [options] [-- COMMAND]

  holdfast chaos --modes
      Which mode? Compares single, strict and quorum, in about two minutes.
  holdfast chaos --topology quorum -- node app.js
      Does my program survive? Runs three copies of it under faults.
  holdfast chaos --operations --only paced-restart
      What does maintenance cost? Restarts a quorum's servers under load.

Breaks real Redis servers while programs work under locks, and checks that no
two programs held one lock.

choosing a mode
  --modes             put one load and five faults on each mode, and on redlock
                      and redis-semaphore if they are installed; --only selects
                      faults and locks, as in --only failover,single,quorum
  --config FILE       with --modes: use the TTL, guard and wait of this file
                      (default: HOLDFAST_CONFIG, HOLDFAST_TTL_MS and so on)

your application
  -- COMMAND          run copies of this Node.js program, unchanged; HOLDFAST_
                      variables point it at the servers of each scenario
  --worker FILE       test a module instead, by calling its default export in a
                      loop
  --check FILE        judge your data after each scenario: a module that throws
                      or returns false, or a shell command that fails
  --topology KIND     ${TOPOLOGIES.join(", ")} (default:
                      from your HOLDFAST_ settings, or else single)
  --copies N          how many copies run (default 3)
  --request REQUEST   for a service: send this request in a loop to the PORT of
                      each copy, such as 'POST /pay {"id":1}'; {id} is a new
                      UUID; can be given several times
  --header HEADER     a header of these requests; can be given several times
  --load COMMAND      run this shell command in a loop to give the copies work;
                      {url} spreads its requests over them
  --env NAME=VALUE    set a variable, such as REDIS_URL={redis}; can be given
                      several times; the placeholders are {redis}, {redis-host},
                      {redis-port}, {sentinels}, {sentinel-name}, {port}, {copy}

scenarios
  --only A,B          only these scenarios
  --list              describe the scenarios without running them
  --scenarios FILE    your own scenarios: a module whose default export is a
                      list of them, or the list as JSON
  --operations        run failovers, restarts and other routine operations under
                      load, and count failed calls and lost leases; --only
                      selects operations and locks, as in --only restart,strict
  --compare           test the lock libraries installed in this project; --only
                      selects libraries, your own lock and scenarios, as in
                      --only redlock,./lock.mjs,late-release
  --adapter COMMAND   with --compare: a lock or worker in any language
  --compare RUN RUN   compare two runs, by their folders; fails if the second
                      one failed or is worse
  --nodes URL,URL     use these servers; faults then hit only local connections
                      and clients
  --simulated         use simulated servers and a virtual clock
  --minutes M         random scenarios for M minutes
  --round N           only random scenario N; with --minutes, start at N
  --seed S            the seed of all random numbers (default: a new one, which
                      is printed)
  --concurrency N     scenarios at once (default: one more than there are cores)

for CI
  --time-limit 10m    end the run after this time (90s, 10m, 1h): the rest is
                      "not run", and the exit code 1 (default: none; 5m for the
                      built-in scenarios of an application, whose faults last
                      longer with a higher limit)
  --fail-if LIMIT     fail if this condition holds, such as "overlap > 0 ms" or
                      "warnings > 0"; can be given several times. The figures:
${folded(`                      ${LIMIT_NAMES.join(", ")}`, " ".repeat(22))}
                      (acquire p50 and p99 leave out refused calls)
  --baseline RUN      fail if a scenario is worse than in this earlier run
  --json              print the summary as JSON, for programs
  --out FOLDER        for report.html, summary.json, junit.xml and the histories
                      (default reports/chaos); its runs/ folder keeps every run

holdfast chaos check-adapter -- COMMAND checks the adapter of another lock
library.

A scenario that fails while this machine stalls is repeated, up to twice. If the
machine stalls each time, the scenario is "not judged".

exit codes: 0 nothing failed; 1 something failed, nothing could be judged, or
the faults could not test your code; 2 wrong arguments; 130 Ctrl-C`;

const OPTIONS = {
  adapter: { type: "string", multiple: true, default: [] as string[] },
  worker: { type: "string" },
  check: { type: "string" },
  topology: { type: "string" },
  copies: { type: "string" },
  request: { type: "string", multiple: true, default: [] as string[] },
  header: { type: "string", multiple: true, default: [] as string[] },
  load: { type: "string" },
  env: { type: "string", multiple: true, default: [] as string[] },
  baseline: { type: "string" },
  only: { type: "string" },
  list: { type: "boolean", default: false },
  scenarios: { type: "string" },
  minutes: { type: "string" },
  seed: { type: "string" },
  round: { type: "string" },
  concurrency: { type: "string" },
  nodes: { type: "string" },
  simulated: { type: "boolean", default: false },
  "time-limit": { type: "string" },
  "fail-if": { type: "string", multiple: true, default: [] as string[] },
  json: { type: "boolean", default: false },
  out: { type: "string", default: "reports/chaos" },
  modes: { type: "boolean", default: false },
  config: { type: "string" },
  operations: { type: "boolean", default: false },
  compare: { type: "boolean", default: false },
  help: { type: "boolean", default: false },
} as const;

/** `program` is the command after `--`. */
type Option = keyof typeof OPTIONS | "program";

/** An application's scenarios share its data, so they run one at a time, on servers of their own. */
const NOT_FOR_APPLICATIONS = ["minutes", "round", "simulated", "compare", "nodes", "concurrency"] as const;
const TRAFFIC = ["request", "header", "load"] as const;
const REPEATABLE = ["adapter", "fail-if", "request", "header", "env"];
const ONLY_FOR_RUNS = [
  "minutes",
  "round",
  "seed",
  "concurrency",
  "nodes",
  "simulated",
  "time-limit",
  "fail-if",
  "baseline",
  "adapter",
  "out",
] as const;

/** Mutually exclusive options. */
const CONFLICTS: readonly (readonly [Option, Option])[] = [
  ["worker", "program"],
  ...NOT_FOR_APPLICATIONS.flatMap((option) => [[option, "worker"] as const, [option, "program"] as const]),
  ...TRAFFIC.map((option) => [option, "worker"] as const),
  ["check", "list"],
  ["copies", "list"],
  ...(["scenarios", "compare", "minutes", "round", "simulated", "nodes", "worker", "program"] as const).map(
    (option) => ["operations", option] as const,
  ),
  ...([...NOT_FOR_APPLICATIONS, "scenarios", "operations", "worker", "program", "topology"] as const).map(
    (option) => [option, "modes"] as const,
  ),
  ["only", "minutes"],
  ["only", "round"],
  ["scenarios", "minutes"],
  ["scenarios", "round"],
  ["scenarios", "compare"],
  ["simulated", "nodes"],
  ["compare", "minutes"],
  ["compare", "round"],
  ["compare", "simulated"],
];

export interface Arguments extends ApplicationFlags {
  readonly only: string | undefined;
  /** The selected built-in scenarios. Empty with --scenarios, --modes, --compare or an application. */
  readonly scenarios: readonly (Scenario | OwnScenario)[];
  readonly file: string | undefined;
  readonly list: boolean;
  readonly help: boolean;
  readonly json: boolean;
  readonly simulated: boolean;
  readonly operations: boolean;
  readonly modes: boolean;
  readonly config?: string | undefined;
  /** Defined with --modes. */
  readonly plan: ModesPlan | undefined;
  readonly out: string;
  /** False if `out` is the default. */
  readonly isOutGiven: boolean;
  readonly seed: string;
  readonly minutes: number | undefined;
  readonly round: number | undefined;
  readonly concurrency: number | undefined;
  readonly nodes: readonly string[] | undefined;
  readonly timeLimitMs: number | undefined;
  readonly limits: readonly Limit[];
  /** Whether the locks of the user's project are judged. */
  readonly judgesLocks: boolean;
  readonly adapter: readonly string[];
  readonly locks: readonly (Contestant | UserLock)[];
  readonly scripts: readonly Script[];
  readonly baseline: readonly ScenarioRecord[] | undefined;
  /** The folders of two runs. */
  readonly compare: readonly [before: string, after: string] | undefined;
}

export function argumentsIn(args: readonly string[]): Arguments {
  const split = args.indexOf("--");
  const [flags, program] = split < 0 ? [args, undefined] : [args.slice(0, split), args.slice(split + 1)];
  const { values, positionals } = parsedFlags(flags, OPTIONS);
  refuseEmpty(values);
  const isOutGiven = flags.some((flag) => /^--out(?:=|$)/.test(flag));
  const given = { ...values, out: isOutGiven, program };
  refuseIneffectiveOptions(given);
  const isApplication = (program ?? values.worker) !== undefined;
  const { only, minutes, round, concurrency, nodes, scenarios: file } = values;
  const judgesLocks = values.compare && positionals.length === 0;
  const names = only?.split(",");
  refuseIdleAdapters(values.adapter, judgesLocks);
  const [objection] = [
    ...ineffectiveOptions(given, values.compare && !judgesLocks),
    ...repetitions(flags, names),
  ];
  if (objection !== undefined) throw new UsageError(objection);
  const seed = values.seed ?? drawnSeed();
  const builtIn = () =>
    values.modes
      ? []
      : values.operations
        ? orUsage(() => operationTrials(names, seed), "only")
        : namedIn(SCENARIOS, names);
  return {
    ...values,
    ...(judgesLocks ? parseComparison(names, values.adapter) : { locks: [], scripts: [] }),
    baseline: ifGiven(values.baseline, (path) => orUsage(() => summaryIn(path).scenarios, "baseline")),
    only,
    isOutGiven,
    plan: parseModes(values, names),
    ...parseApplication({ ...values, program }),
    scenarios: file === undefined && !judgesLocks && !isApplication ? builtIn() : [],
    file,
    judgesLocks,
    minutes: ifGiven(minutes, (text) => positive("minutes", text)),
    round: ifGiven(round, (text) => whole("round", text)),
    concurrency: ifGiven(concurrency, (text) => whole("concurrency", text)),
    nodes: ifGiven(nodes, (text) =>
      addressesIn(text).map((url) => orUsage(() => givenNode(url).url, "nodes")),
    ),
    seed,
    timeLimitMs: ifGiven(values["time-limit"], (text) => orUsage(() => spanIn(text), "time-limit")),
    limits: values["fail-if"].map((text) => orUsage(() => limitIn(text), "fail-if")),
    compare: parseRunFolders(values.compare, positionals),
  };
}

type Given = Readonly<Partial<Record<Option, unknown>>>;

/** An unset variable in a CI script gives an empty value. */
function refuseEmpty(given: Given): void {
  const [name] = Object.entries(given).find(([, value]) => [value].flat().includes("")) ?? [];
  if (name !== undefined) throw new UsageError(`--${name} is empty`);
}

/** An option is obeyed or refused. */
function refuseIneffectiveOptions(given: Given): void {
  const has = (option: Option) => isGiven(given[option]);
  const named = (option: Option) => (option === "program" ? "a command after --" : `--${option}`);
  if (given.program !== undefined && !has("program")) throw new UsageError("a command must follow --");
  for (const [one, other] of CONFLICTS)
    if (has(one) && has(other))
      throw new UsageError(`${named(one)} has no effect with ${named(other)}: give one of them`);
  if (has("header") && !has("request")) throw new UsageError("--header needs --request");
  if (has("program") || has("worker")) return;
  const idle = (
    ["topology", "copies", "env", ...TRAFFIC, ...(has("scenarios") ? [] : ["check" as const])] as const
  ).find(has);
  if (idle !== undefined)
    throw new UsageError(`--${idle} needs your application: a command after --, or --worker`);
}

function parseModes(
  { modes, config }: Pick<Arguments, "modes" | "config">,
  only: readonly string[] | undefined,
): ModesPlan | undefined {
  if (modes) return planOfModes({ ...process.env, ...(config && { HOLDFAST_CONFIG: config }) }, only);
  if (config !== undefined)
    throw new UsageError("--config needs --modes; for your application, set HOLDFAST_CONFIG");
  return undefined;
}

function refuseIdleAdapters(adapters: readonly string[], judgesLocks: boolean): void {
  if (adapters.length > 0 && !judgesLocks) throw new UsageError("--adapter needs --compare");
}

function* repetitions(flags: readonly string[], only: readonly string[] = []): Generator<string> {
  const repeated = repeatedFlag(flags, REPEATABLE);
  if (repeated !== undefined) yield repeated;
  const twice = only.find((name, index) => only.indexOf(name) < index);
  if (twice !== undefined) yield `--only names ${JSON.stringify(twice)} twice`;
}

function* ineffectiveOptions(
  given: Given & { readonly only?: string },
  comparesRuns: boolean,
): Generator<string> {
  const [ignored, reason] = comparesRuns
    ? [
        ["only", "baseline", "list", "seed", "concurrency", "nodes", "time-limit"] as const,
        "the folders of two runs",
      ]
    : [given.list === true ? ONLY_FOR_RUNS : [], "--list"];
  for (const option of ignored) if (isGiven(given[option])) yield `--${option} has no effect with ${reason}`;
  const lock = given.only?.split(",").find((name) => !SCRIPTS.some((script) => script.name === name));
  if (given.compare === true && given.list === true && lock !== undefined)
    yield `--only ${lock} has no effect with --list, which shows scenarios`;
  if (given.round !== undefined && given.minutes === undefined && given.concurrency !== undefined)
    yield "--concurrency has no effect with --round, which runs one scenario: add --minutes";
}

function parseApplication(
  given: Pick<ApplicationFlags, "program"> &
    Partial<Record<"worker" | "check" | "topology" | "copies" | "load", string>> &
    Record<"request" | "header" | "env", readonly string[]>,
): ApplicationFlags {
  const { program, worker, check } = given;
  const topology = TOPOLOGIES.find((each) => each === given.topology);
  if (topology === undefined && given.topology !== undefined)
    throw new UsageError(
      `--topology must be one of ${TOPOLOGIES.join(", ")}, got ${JSON.stringify(given.topology)}`,
    );
  const { request, header, load, env } = given;
  const work = {
    ...(env.length > 0 && { env: Object.fromEntries(env.map(variableIn)) }),
    ...(request.length > 0 && {
      requests: request.map((text) => accepted("request", text, requestObjection)),
    }),
    ...(header.length > 0 && { headers: header.map((text) => accepted("header", text, headerObjection)) }),
    ...(load !== undefined && { load }),
  };
  const copies = ifGiven(given.copies, (text) => whole("copies", text));
  return { program, worker, check, topology, copies, work };
}

function variableIn(text: string): [name: string, value: string] {
  const [, name, value = ""] = /^(\w+)=(.*)$/s.exec(text) ?? [];
  if (name === undefined) throw new UsageError("--env must be NAME=VALUE, such as REDIS_URL={redis}");
  if (name.startsWith("HOLDFAST_"))
    throw new UsageError(`--env: set ${name} before the command instead, so that chaos plans with it too`);
  return [name, accepted("env", value, placeholderObjection)];
}

function accepted(option: string, text: string, objectionTo: (text: string) => string | undefined): string {
  const objection = objectionTo(text);
  if (objection !== undefined) throw new UsageError(`--${option} ${objection}`);
  return text;
}

/** In a comparison, --only names locks, scenarios or both. */
function parseComparison(
  only: readonly string[] = [],
  adapters: readonly string[],
): Pick<Arguments, "locks" | "scripts"> {
  const scripts = SCRIPTS.filter(({ name }) => only.includes(name));
  const names = only.filter((name) => !scripts.some((script) => script.name === name));
  const locks = orUsage(() => locksOfProject(names.length + adapters.length > 0 ? names : undefined), "only");
  return {
    locks: [...locks, ...adapters.map((adapter) => ({ adapter }))],
    scripts: scripts.length > 0 ? scripts : SCRIPTS,
  };
}

/** `isOwn`: the scenarios are the user's, so the built-in ones for an application are no alternative. */
export function namedIn(
  all: readonly Scenario[],
  names: readonly string[] | undefined,
  isOwn = false,
): readonly Scenario[] {
  const known = all.map(({ name }) => name);
  const unknown = names?.find((name) => !known.includes(name));
  if (unknown !== undefined) {
    const topologies = isOwn ? [] : topologiesWith(unknown);
    const where = topologies.length < TOPOLOGIES.length ? ` with --topology ${topologies.join(" or ")}` : "";
    throw new UsageError(
      topologies.length > 0
        ? `--only: ${unknown} needs your application (after --, or --worker)${where}`
        : `--only: there is no scenario ${JSON.stringify(unknown)}${didYouMean(unknown, known)}`,
    );
  }
  return names === undefined
    ? all
    : [...new Set(names)].flatMap((name) => all.filter((each) => each.name === name));
}

function ifGiven<T>(text: string | undefined, parse: (text: string) => T): T | undefined {
  return text === undefined ? undefined : parse(text);
}

function isGiven(value: unknown): boolean {
  return Array.isArray(value) ? value.length > 0 : value !== undefined && value !== false;
}

function parseRunFolders(isWanted: boolean, positionals: readonly string[]): Arguments["compare"] {
  const [before, after, ...more] = positionals;
  if (!isWanted && before !== undefined)
    throw new UsageError(
      `unexpected ${JSON.stringify(before)}; scenarios of your own come after --scenarios, the names of ready ones after --only, and your program after --`,
    );
  if (!isWanted || before === undefined) return undefined;
  if (after === undefined || more.length > 0)
    throw new UsageError("--compare needs the folders of two runs, such as those in reports/chaos/runs");
  return [before, after];
}

function positive(option: string, text: string): number {
  const value = Number(text);
  if (Number.isFinite(value) && value > 0) return value;
  throw new UsageError(`--${option} must be a number above 0, got ${JSON.stringify(text)}`);
}

function whole(option: string, text: string): number {
  const value = Number(text);
  if (Number.isSafeInteger(value) && value > 0) return value;
  throw new UsageError(`--${option} must be a whole number above 0, got ${JSON.stringify(text)}`);
}
