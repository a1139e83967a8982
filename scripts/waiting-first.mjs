// A vitest sequencer. Files that mostly wait start first, so that CPU-bound ones fill their pauses. Chaos files start dozens of
// processes each, and are spread over the run.

import { BaseSequencer } from "vitest/node";

/** @import { TestSpecification } from "vitest/node" */

/** The projects with real servers. */
const WAITING = new Set(["contract", "integration", "internals", "releases"]);

/** @param {TestSpecification} file */
const rankOf = ({ project }) => (WAITING.has(project.name) ? 0 : 1);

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
