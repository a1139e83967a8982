/** `holdfast init`: `locker.init`, with the risks that a locker can't see, and its dry run. */
import { declines, type Use } from "../locker/init.ts";
import type { FleetNodeState } from "../node/fleet.ts";
import type { LockerOptions } from "../options/options.ts";
import { DryLocker } from "./dry-locker.ts";
import { failoversIn } from "./failovers.ts";
import { scanFleet } from "./fleet-reader.ts";
import type { FleetView, NodeView, Progress } from "./fleet-view.ts";
import { confirmNodes, missingNodes } from "./missing-nodes.ts";
import { lockerWith } from "./open-locker.ts";
import { sleep } from "./time.ts";
import { isRefusedAdmission } from "./verdict.ts";

/** Quarantines end by the nodes' clocks, and this client's estimate lags by a few ms. Poll for up to 200 ms. */
const POLLS_MAX = 40;
const POLL_MS = 5;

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
  /** Why no node was declared, as a clause (G16). */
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
  const [missing, failovers] = await Promise.all([
    areAllNodes ? [] : missingNodes(options),
    options.mode === "memory" ? [] : failoversIn(options),
  ]);
  // Asked before the locker exists, which would admit the nodes with this list.
  if (!(await confirm({ missing: missing.map(({ text }) => text), failovers }))) return undefined;
  if (areAllNodes) await confirmNodes(options);
  let declined: string | undefined;
  await using locker = lockerWith(options, { onInitDeclined: (sign) => (declined = sign) });
  let nodes = await locker.init({ resetFences, force });
  const awaited = declined === undefined ? "quarantined" : "unadmitted";
  for (let i = 0; i < POLLS_MAX && nodes.some(({ state }) => state === awaited); i++) {
    await sleep(POLL_MS);
    nodes = locker.nodes();
  }
  return { nodes, declined };
}

/** What `initFleet` would do. Changes nothing. */
export async function planInit(
  options: LockerOptions,
  { force, resetFences, areAllNodes }: InitTerms,
  progress: (progress: Progress) => void,
): Promise<InitPlan> {
  const [view, otherLists, failovers, use] = await Promise.all([
    scanFleet(options, {}, progress),
    missingNodes(options),
    failoversIn(options),
    useIn(options),
  ]);
  // A list with one extra node is no risk while all our nodes vote: its quorums overlap ours, and init ends no quarantine.
  const allVote = view.nodes.every(({ state }) => state === "admitted");
  const risks = areAllNodes ? [] : otherLists.filter(({ mayBeStep }) => !(mayBeStep && allVote));
  const missing = risks.map(({ text }) => text);
  const declined = !force && declines(use, resetFences) ? use.sign : undefined;
  const leavesQuarantine = declined !== undefined && use.hasQuarantine;
  const seesAll =
    missing.length + failovers.length === 0 &&
    view.nodes.every((node) => node.isScanned && !mayBeReplaced(node));
  const effects = view.nodes.map((node) =>
    declined !== undefined && node.answered ? "change nothing" : describeEffect(node),
  );
  return {
    view,
    missing,
    failovers,
    declined,
    effects,
    isClear: seesAll && !leavesQuarantine && view.locks.length === 0,
  };
}

async function useIn(options: LockerOptions): Promise<Use> {
  await using locker = new DryLocker(options);
  return await locker.findUse();
}

/** Too few Sentinels confirm it, so the locks may be on another primary. */
function mayBeReplaced(node: NodeView): boolean {
  return node.address !== undefined && isRefusedAdmission(node);
}

function describeEffect(node: NodeView): string {
  const { answered, state, trouble, detail, quarantine } = node;
  if (!answered) return `not reach it: ${trouble ?? detail}`;
  if (quarantine?.cause === "failover") return "endanger the locks of the old primary";
  if (isRefusedAdmission(node)) return `not let it vote: ${detail}`;
  switch (state) {
    case "admitted":
      return "declare it new; it votes already";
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
