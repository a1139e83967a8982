// A vitest sequencer. Files that mostly wait start first, so that CPU-bound ones fill their pauses. Chaos files start dozens of
// processes each, and are spread over the run.

import { BaseSequencer } from "vitest/node";

/** @import { TestSpecification } from "vitest/node" */

/** Each takes minutes with `npm run test:all`. */
const LONGEST =
  /chaos\/scenarios|integration\/(?:cluster|faults|lease-outlives|scripts)\.test|lab\/sim\/(?:variants|simulation|swarm)\.test/;
/** Names of projects. */
const ORDER = ["integration", "contract", "unit", "proofs"];

/** @param {TestSpecification} file */
const rankOf = ({ moduleId, project }) => (LONGEST.test(moduleId) ? -1 : ORDER.indexOf(project.name));

export default class WaitingFirst extends BaseSequencer {
  /**
   * @override
   * @param {TestSpecification[]} files
   */
  async sort(files) {
    const sorted = (await super.sort(files)).toSorted((a, b) => rankOf(a) - rankOf(b));
    const chaos = sorted.filter(({ project }) => project.name === "chaos");
    const others = sorted.filter(({ project }) => project.name !== "chaos");
    const apart = Math.ceil(others.length / chaos.length);
    const spread = others.flatMap((file, index) =>
      index % apart === 0 ? [...chaos.splice(0, 1), file] : file,
    );
    return [...spread, ...chaos];
  }
}
