/** Finds every place in a Lua file where it can be mutated. The changes are those of sites.ts. */
import { readFileSync } from "node:fs";
import { posix } from "node:path";

import luaparse from "luaparse";

import type { Site } from "./sites.ts";

interface Syntax {
  readonly type: string;
  readonly range: readonly [number, number];
  readonly [field: string]: unknown;
}

type Change = readonly [name: string, wrap: Site["wrap"]];

const STATEMENT = /^(Assignment|Call|If|Return|Break|While|ForNumeric|ForGeneric)Statement$/;
const COMPARISON = /^([=~]=|[<>]=?|not)$/;

const DOUBLED: Change = ["doubled", (on) => [`((${on} and 2 or 1) * (`, "))"]];

/** A table carries false, which `and` would not. */
function replacedBy(other: string | number | boolean): Change {
  return [`to ${other}`, (on) => [`(${on} and { ${other} } or { (`, ") })[1]"]];
}

function slips({ type, value, operator }: Syntax, isCondition: boolean): Change[] {
  if (STATEMENT.test(type)) return [["removed", (on) => [`if not ${on} then `, " end"]]];
  if (typeof value === "number") return (value === 0 ? [1, 1_000] : [0, 10 * value]).map(replacedBy);
  const isBoolean = typeof value === "boolean" || (typeof operator === "string" && COMPARISON.test(operator));
  return isCondition || isBoolean ? [["negated", (on) => [`(${on} == not (`, "))"]]] : [];
}

function weakenings(text: string, parent: Syntax, field: string, isCondition: boolean): Change[] {
  const { operator, base } = parent as { operator?: string; base?: { identifier?: { name: string } } };
  if (isCondition || operator === "and" || operator === "or") return [true, false].map(replacedBy);
  if (parent.type === "BinaryExpression" && (operator === "+" || operator === "-"))
    return [replacedBy(0), DOUBLED];
  // A switch keeps only the first result of a call.
  if (parent.type === "ReturnStatement" && /^(?:math\.|[^(]*$)/.test(text)) return [true, 0].map(replacedBy);
  const name = field === "arguments" ? base?.identifier?.name : undefined;
  return name === "max" || name === "min" ? [replacedBy(`${name === "max" ? "-" : ""}math.huge`)] : [];
}

/** A site's owner is `file.lua`, or `file.lua:function`. Outer sites come before the sites within them. */
export function luaSitesIn(file: string, hasWeakenings: boolean): Site[] {
  const source = readFileSync(file, "utf8");
  const sites: Site[] = [];
  const visit = (node: Syntax, parent: Syntax, field: string, outer: string): void => {
    const declared =
      node.type === "FunctionDeclaration" && (node["identifier"] as { name?: string } | null)?.name;
    const owner = declared && !outer.includes(":") ? `${outer}:${declared}` : outer;
    const [start, end] = node.range;
    const [text, isCondition] = [source.slice(start, end), field === "condition"];
    const changes = [
      ...(hasWeakenings ? weakenings(text, parent, field, isCondition) : []),
      ...slips(node, isCondition),
    ];
    for (const [change, wrap] of changes) {
      const lines = source.slice(0, start).split("\n");
      const name = `${file}:${lines.length}:${(lines.at(-1)?.length ?? 0) + 1}+${text.length} ${change}`;
      sites.push({ name, file, owner, start, end, text, wrap });
    }
    for (const [key, value] of Object.entries(node)) {
      const place = isCondition && node.type === "LogicalExpression" ? "condition" : key;
      for (const child of key === "comments" ? [] : [value].flat().filter(isSyntax))
        visit(child, node, place, owner);
    }
  };
  const chunk: unknown = luaparse.parse(source, { luaVersion: "5.1", ranges: true });
  if (isSyntax(chunk)) visit(chunk, chunk, "", posix.basename(file));
  return sites;
}

function isSyntax(value: unknown): value is Syntax {
  return typeof value === "object" && value !== null && "type" in value;
}
