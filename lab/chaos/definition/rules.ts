/** Validation rules for hand-written data. Messages suggest the closest valid name. */
import { existsSync } from "node:fs";
import { resolve } from "node:path";

import { didYouMean, printable, shownName } from "../../../src/for-lab.ts";

/** Returns the problems with the value. `place` is a path such as `steps[0].fault`. */
export type Rule = (value: unknown, place: string) => string[];

function mustBe(what: string, isValid: (value: unknown) => boolean): Rule {
  return (value, place) => (isValid(value) ? [] : [`${place} must be ${what}, got ${shownName(value)}`]);
}

export const text: Rule = mustBe("a text", (value) => typeof value === "string" && value !== "");
export const flag: Rule = mustBe("true or false", (value) => typeof value === "boolean");

export function amount(least: number = 0): Rule {
  const what = least === -Infinity ? "a number" : `a number of at least ${least}`;
  return mustBe(what, (value) => Number.isFinite(value) && Number(value) >= least);
}

export function whole(least: number, most: number = Infinity): Rule {
  const range = most === Infinity ? `of at least ${least}` : `from ${least} to ${most}`;
  const isInRange = (value: number) => value >= least && value <= most;
  return mustBe(
    `a whole number ${range}`,
    (value) => Number.isSafeInteger(value) && isInRange(Number(value)),
  );
}

export function oneOf(names: readonly string[]): Rule {
  return (value, place) => {
    if (typeof value === "string" && names.includes(value)) return [];
    const hint = typeof value === "string" ? didYouMean(value, names) : "";
    if (hint !== "") return [`${place} cannot be ${shownName(value)}${hint}`];
    return [`${place} must be one of ${names.join(", ")}, got ${shownName(value)}`];
  };
}

/** A path from the current folder, or a URL. */
export const file: Rule = (value, place) => {
  const isMissing = typeof value === "string" && !/^[a-z]{2,}:/.test(value) && !existsSync(value);
  return isMissing ? [`${place}: there is no file ${printable(resolve(value))}`] : text(value, place);
};

export const range: Rule = mustBe("a pair of numbers, the smaller one first", (value) => {
  const isPair = Array.isArray(value) && value.length === 2 && value.every(Number.isFinite);
  return isPair && value[0] >= 0 && value[0] <= value[1];
});

export function listOf(rule: Rule, least: number = 0): Rule {
  return (value, place) => {
    if (!Array.isArray(value) || value.length < least)
      return [`${place} must be a list${least > 0 ? ` of at least ${least}` : ""}, got ${shownName(value)}`];
    return value.flatMap((each, index) => rule(each, `${place}[${index}]`));
  };
}

/** Rejects unknown fields. An undefined field counts as absent. */
export function fields(known: Readonly<Record<string, Rule>>, needed: readonly string[] = []): Rule {
  return (value, place) => {
    if (!isObject(value)) return [`${place || "this"} must be an object, got ${shownName(value)}`];
    const given = Object.entries(value).filter(([, each]) => each !== undefined);
    const within = (name: string): string => (place === "" ? name : `${place}.${name}`);
    return [
      ...needed.flatMap((name) => (value[name] === undefined ? [`${within(name)} is missing`] : [])),
      ...given.flatMap(([name, each]) => {
        const rule = Object.hasOwn(known, name) ? known[name] : undefined;
        if (rule !== undefined) return rule(each, within(name));
        const names = Object.keys(known);
        const hint = didYouMean(name, names) || (names.length > 0 ? `, only ${names.join(", ")}` : "");
        return [`${within(name)} is not known here${hint}`];
      }),
    ];
  };
}

/** A union discriminated by `tag`. */
export function byName(tag: string, rules: Readonly<Record<string, Rule>>): Rule {
  return (value, place) => {
    const name = isObject(value) ? value[tag] : undefined;
    const rule = typeof name === "string" && Object.hasOwn(rules, name) ? rules[name] : undefined;
    if (!isObject(value) || rule !== undefined) return (rule ?? fields({}))(value, place);
    return oneOf(Object.keys(rules))(name, `${place}.${tag}`);
  };
}

export function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}
