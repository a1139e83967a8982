/** `holdfast init`: `locker.init`, with the risks that a locker can't see, and its dry run. */
import type { LockerOptions } from "../options/options.ts";
import type { FleetNodeState } from "../quorum/fleet.ts";
import { scanAll, viewOf } from "./fleet-reader.ts";
import type { FleetView, NodeView } from "./fleet-view.ts";
import { type Group, Onlooker } from "./onlooker.ts";
import { lockerWith } from "./open-locker.ts";
import { forgetLists, widerLists } from "./other-lists.ts";
import { describeFailover, isRefusedAdmission } from "./verdict.ts";

export interface InitTerms {
  readonly force: boolean;
  readonly resetFences: boolean;
  /** No client uses another list of nodes any more. */
  readonly areAllNodes: boolean;
}

/** Where a lock may be held that the nodes don't show. */
export interface InitRisks {
  /** A clause for each node that was used with nodes that the options lack. */
  readonly missing: readonly string[];
  /** A clause for each new primary. */
  readonly failovers: readonly string[];
}

export interface InitOutcome {
  readonly nodes: readonly FleetNodeState[];
  /** Why no node was declared, as a clause. */
  readonly declined: string | undefined;
}

export interface InitPlan extends InitRisks, Pick<InitOutcome, "declined"> {
  readonly view: FleetView;
  /** For each node of the view, what init would do, as in "end its quarantine". */
  readonly effects: readonly string[];
  /** Whether init would see every node, endanger no lock and leave no quarantine. */
  readonly isClear: boolean;
}

/** Undefined if `confirm` says no. Until it says yes, nothing changes on the servers. */
export async function initFleet(
  options: LockerOptions,
  { force, resetFences, areAllNodes }: InitTerms,
  confirm: (risks: InitRisks) => Promise<boolean>,
): Promise<InitOutcome | undefined> {
  {
    await using onlooker = new Onlooker(options);
    const groups = await onlooker.read();
    const missing = areAllNodes ? [] : groups.flatMap(widerLists).map(({ text }) => text);
    if (!(await confirm({ missing, failovers: await failoversIn(groups, options) }))) return undefined;
    if (areAllNodes) await Promise.all(groups.map(forgetLists));
  }
  let declined: string | undefined;
  await using locker = lockerWith(options, { onInitDeclined: (sign) => (declined = sign) });
  return { nodes: await locker.init({ resetFences, force }), declined };
}

/** What `initFleet` would do. Changes nothing. */
export async function planInit(
  options: LockerOptions,
  { force, resetFences, areAllNodes }: InitTerms,
): Promise<InitPlan> {
  await using onlooker = new Onlooker(options, { triesNames: true });
  const [groups, { keyPrefix }] = [await onlooker.read(), onlooker.settings];
  const view = viewOf(await scanAll(groups, keyPrefix), keyPrefix);
  // A list with one extra node is no risk while all our nodes vote: its quorums overlap ours, and init ends no quarantine.
  const allVote = view.nodes.every(({ state }) => state === "admitted");
  const risks = areAllNodes
    ? []
    : groups.flatMap(widerLists).filter(({ mayBeStep }) => !(mayBeStep && allVote));
  const [missing, failovers] = [risks.map(({ text }) => text), await failoversIn(groups, options)];
  const hasQuarantine = view.nodes.some(({ state }) => state === "quarantined" || state === "unadmitted");
  const declined = force ? undefined : await onlooker.objectionToInit(resetFences);
  const isRefused = declined !== undefined && (hasQuarantine || resetFences);
  const seesAll =
    missing.length + failovers.length === 0 &&
    view.nodes.every((node) => node.isScanned && !isRefusedAdmission(node));
  const effects = view.nodes.map((node) =>
    isRefused && node.answered ? "change nothing" : describeEffect(node, resetFences),
  );
  return {
    view,
    missing,
    failovers,
    declined,
    effects,
    isClear: seesAll && !isRefused && view.locks.length === 0,
  };
}

/** An operator's shell may lack the guard of the application. Only clients with a guard store horizons (C9). */
async function failoversIn(groups: readonly Group[], options: LockerOptions): Promise<string[]> {
  const hidesGuard = ({ fleet, members }: Group) =>
    !fleet.terms.isGuarded && members.some(({ voter }) => Number(voter.found?.horizons.length) > 0);
  await using guarded = groups.some(hidesGuard) ? new Onlooker(options, { isStrict: true }) : undefined;
  return ((await guarded?.read()) ?? groups)
    .flatMap(({ members }) => members.flatMap(({ health }) => describeFailover(health) ?? []))
    .map((text) => `${text}, since it has replaced a primary that may have granted locks`);
}

function describeEffect(node: NodeView, resetsFences: boolean): string {
  const { answered, state, trouble, detail, quarantine } = node;
  if (!answered) return `not reach it: ${trouble ?? detail}`;
  if (quarantine?.cause === "failover") return "endanger the locks of the old primary";
  if (isRefusedAdmission(node)) return `not let it vote: ${detail}`;
  switch (state) {
    case "admitted":
      return resetsFences
        ? "declare it new if its fences are ahead of its clock"
        : "leave it; it votes already";
    case "quarantined":
      return "end its quarantine";
    case "unadmitted":
    case "connecting":
      return "admit it: it votes at once";
    case "excluded":
    case "unreachable":
      return `not admit it: ${detail}`;
  }
}
