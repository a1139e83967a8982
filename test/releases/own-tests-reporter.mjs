// Writes outcomes.json for own-tests.mjs. vitest's JSON reporter leaves out unhandled errors and those of hooks.

import { writeFileSync } from "node:fs";
import { relative } from "node:path";

/** @import { Reporter } from "vitest/node" */

/** @implements {Reporter} */
export default class OutcomesReporter {
  /** @type {NonNullable<Reporter["onTestRunEnd"]>} */
  onTestRunEnd = (modules, unhandledErrors, reason) => {
    if (reason === "interrupted") return;
    /** @type {(file: string, error: { message?: string }) => object} */
    const failure = (file, { message }) => ({ file, test: `error: ${message}`, status: "failed" });
    const outcomes = modules.flatMap((module) => {
      const file = relative(".", module.moduleId);
      const errors = [module, ...module.children.allSuites()].flatMap((suite) => suite.errors());
      return [
        ...[...module.children.allTests()].map((test) => ({
          file,
          test: test.fullName,
          status: test.result().state,
        })),
        ...errors.map((error) => failure(file, error)),
      ];
    });
    const unhandled = unhandledErrors.map((error) => failure("outside any test", error));
    writeFileSync("outcomes.json", JSON.stringify([...outcomes, ...unhandled]));
  };
}
