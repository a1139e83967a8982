/** Loads a user's scenarios from a module or JSON file. */

import { dataInFile, messageOf, shownName, withParsedTexts } from "../../../src/for-lab.ts";
import { orUsage, UsageError } from "../../usage.ts";
import { isObject } from "./rules.ts";
import { checkScenario } from "./scenario-form.ts";
import type { Scenario } from "./scenario.ts";
import { defaultExportOf } from "../subject/user-module.ts";

/** Free-text fields, besides the names of variables. Other strings are normalised to a number, a boolean or a lower-case word. */
const FREE_TEXT_FIELDS: readonly string[] = [
  "name",
  "title",
  "breaks",
  "code",
  "module",
  "program",
  "command",
  "check",
  "args",
  "requests",
  "headers",
  "load",
];

function isFreeText(field: string): boolean {
  return FREE_TEXT_FIELDS.includes(field) || /^[A-Z\d_]+$/.test(field);
}

/** `file`: a module whose default export is a list of scenarios, or the same list as JSON. `complete` adds what the command line says. */
export async function scenariosInFile(
  file: string,
  complete: (scenario: Scenario) => Scenario = (scenario) => scenario,
): Promise<readonly Scenario[]> {
  let list: unknown;
  try {
    list = /\.jsonc?$/i.test(file)
      ? withParsedTexts(dataInFile(file), isFreeText)
      : await defaultExportOf(file);
  } catch (error) {
    // Drops the importing file from Node's message.
    const why = messageOf(error).replace(/ imported from .*/, "");
    throw new UsageError(`--scenarios: ${shownName(file)} cannot be read: ${why}`);
  }
  if (!Array.isArray(list) || list.length === 0)
    throw new UsageError(
      `--scenarios: ${shownName(file)} needs a default export that is a list of scenarios`,
    );
  const scenarios = (list as Scenario[]).map((each) => (isObject(each) ? complete(each) : each));
  orUsage(() => scenarios.forEach(checkScenario), "scenarios");
  const names = scenarios.map(({ name }) => name);
  const twice = names.find((name, index) => names.indexOf(name) < index);
  if (twice !== undefined)
    throw new UsageError(`--scenarios: two scenarios have the name ${shownName(twice)}`);
  return scenarios;
}
