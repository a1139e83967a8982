/** The models, in the order in which they build on each other, and the questions that the solver is asked about a claim. */
import { solve } from "../solver/solve.ts";
import { type Definitions, translate, type Translation, type Variation } from "../solver/translate.ts";
import { DATA_LOSS } from "./data-loss.ts";
import { FAILOVER } from "./failover.ts";
import { FORGETTING } from "./forgetting.ts";
import { LEASES } from "./leases.ts";
import { MARGIN } from "./margin.ts";
import { NODE_CLOCKS } from "./node-clocks.ts";
import { NODES } from "./nodes.ts";
import { OUTLIVING } from "./outliving.ts";
import { QUORUMS } from "./quorums.ts";
import { SLOTS } from "./slots.ts";
import { THREADS } from "./threads.ts";
import { UNANIMOUS } from "./unanimous.ts";
import { type Claim, type Model, OPTIONS, TERMS } from "./terms.ts";

export const MODELS: readonly Model[] = [
  LEASES,
  QUORUMS,
  NODES,
  NODE_CLOCKS,
  MARGIN,
  FORGETTING,
  DATA_LOSS,
  FAILOVER,
  OUTLIVING,
  UNANIMOUS,
  SLOTS,
  THREADS,
];
export const CLAIMS: readonly Claim[] = MODELS.flatMap(({ claims }) => claims);

export const ALL_DEFINITIONS: readonly Definitions[] = [
  TERMS,
  ...MODELS.map(({ definitions }) => definitions),
];
const DEFINITIONS = Object.fromEntries(ALL_DEFINITIONS.flatMap((each) => Object.entries(each)));

/** One counterexample is enough, and with ρ fixed the formulas are linear. */
const SOME_DRIFTS = [0.085, 0];

/** The formula whose solutions are the claim's counterexamples. */
export function negationOf({ given, proves }: Claim, variation?: Variation): Translation {
  return translate([OPTIONS, ...Object.values(given), `!(${proves})`], DEFINITIONS, variation);
}

/** Searches all values of the unknowns. */
export function counterexampleOf(claim: Claim): Promise<Record<string, string> | undefined> {
  return solve(negationOf(claim).formula);
}

/** For a claim that should fail. False says only that it holds for some values of ρ. */
export async function isRefuted(claim: Claim, variation?: Variation): Promise<boolean> {
  for (const rho of SOME_DRIFTS)
    if ((await solve(negationOf(claim, { ...variation, fixed: { rho } }).formula)) !== undefined) return true;
  return false;
}
