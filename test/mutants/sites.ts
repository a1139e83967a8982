/** Finds every place in a source file where it can be mutated. */
import { readFileSync } from "node:fs";

import { parseAst } from "rolldown/parseAst";

import { luaSitesIn } from "./lua-sites.ts";

export interface Site {
  /** `file:line:column+length change`, which `--only` matches. */
  readonly name: string;
  readonly file: string;
  /** The top-level function or constant around it, or `Class.member`. Unlike `name`, it outlasts edits and moves. */
  readonly owner: string;
  readonly start: number;
  readonly end: number;
  readonly text: string;
  /** The code to put around `text`, so that it is mutated whenever the expression `isOn` is true. */
  readonly wrap: (isOn: string) => readonly [before: string, after: string];
}

interface Syntax {
  readonly type: string;
  readonly start: number;
  readonly end: number;
  readonly [field: string]: unknown;
}

const STATEMENT = /^(Expression|If|Return|Throw|Break|Continue|ForOf)Statement$/;
const COMPARISON = /^([=!]==|[<>]=?|!|in|instanceof)$/;
const DECLARATION = /^(FunctionDeclaration|ClassDeclaration|VariableDeclarator)$/;
const MEMBER = /^(Method|Property)Definition$/;
const TYPE = /^TS(?!(As|Satisfies|NonNull)Expression)/;

type Change = readonly [name: string, wrap: Site["wrap"]];
/** Where a node stands: in a field of its parent, and perhaps as a condition. */
interface Place {
  readonly parent: Syntax;
  readonly field: string;
  readonly isCondition: boolean;
}
type Changes = (node: Syntax, text: string, place: Place) => Change[];

const DOUBLED: Change = ["doubled", (on) => [`((term) => (${on} ? term + term : term))(`, ")"]];

/** A statement is removed, a condition negated or a constant changed. */
export const slips: Changes = ({ type, value, operator }, text, { isCondition }) => {
  if (STATEMENT.test(type))
    return text.startsWith("super(") ? [] : [["removed", (on) => [`{if (!${on}) `, "}"]]];
  if (type === "Literal" && typeof value === "number")
    return (value === 0 ? [1, 1_000] : [0, 10 * value]).map(replacedBy);
  const isBoolean = typeof value === "boolean" || (typeof operator === "string" && COMPARISON.test(operator));
  return isCondition || isBoolean ? [["negated", (on) => [`(${on} === !(`, "))"]]] : [];
};

/** A check or a term has no effect, or a term counts twice. Unlike most slips, that leaves a lock which works on a calm day. */
export const weakenings: Changes = ({ type }, _text, { parent, field, isCondition }) => {
  if (type === "SpreadElement") return [];
  const { operator, callee } = parent as { operator?: string; callee?: { property?: { name: string } } };
  if (isCondition || operator === "&&" || operator === "||") return [true, false].map(replacedBy);
  if (operator === "??" && field === "left") return [replacedBy(undefined)];
  if (operator === "+" || operator === "-") return [replacedBy(0), DOUBLED];
  if (field === "arguments" && /^(max|min)$/.test(callee?.property?.name ?? ""))
    return [replacedBy(callee?.property?.name === "max" ? -Infinity : Infinity)];
  return parent.type === "ReturnStatement" ? [true, 0].map(replacedBy) : [];
};

function replacedBy(other: number | boolean | undefined): Change {
  return [`to ${other}`, (on) => [`(${on} ? ${other} : `, ")"]];
}

/** Outer sites come before the sites within them. */
export function sitesIn(file: string, ...kinds: readonly Changes[]): Site[] {
  if (file.endsWith(".lua")) return luaSitesIn(file, kinds.includes(weakenings));
  const source = readFileSync(file, "utf8");
  const sites: Site[] = [];
  const visit = (node: Syntax, place: Place, outer: string): void => {
    if (TYPE.test(node.type)) return;
    const owner = ownerOf(node, outer);
    const { start, end } = node;
    const text = source.slice(start, end);
    for (const [change, wrap] of kinds.flatMap((changesOf) => changesOf(node, text, place))) {
      const lines = source.slice(0, start).split("\n");
      const name = `${file}:${lines.length}:${(lines.at(-1)?.length ?? 0) + 1}+${text.length} ${change}`;
      sites.push({ name, file, owner, start, end, text, wrap });
    }
    const hasConditions = place.isCondition && node.type === "LogicalExpression" && node["operator"] !== "??";
    for (const [field, value] of Object.entries(node)) {
      const isCondition = hasConditions || (field === "test" && node.type !== "SwitchCase");
      for (const child of field === "key" ? [] : [value].flat().filter(isSyntax))
        visit(child, { parent: node, field, isCondition }, owner);
    }
  };
  const program = { ...parseAst(source, { lang: "ts" }) };
  visit(program, { parent: program, field: "", isCondition: false }, "");
  return sites;
}

function ownerOf({ type, id, key }: Syntax, outer: string): string {
  const { name = "", type: kind } = (id ?? key ?? {}) as { name?: string; type?: string };
  if (outer === "") return DECLARATION.test(type) ? name : "";
  return MEMBER.test(type) ? `${outer}.${kind === "PrivateIdentifier" ? "#" : ""}${name}` : outer;
}

function isSyntax(value: unknown): value is Syntax {
  return typeof value === "object" && value !== null && "type" in value;
}

/** A file's source with a switch at each of its `sites`, which must be in the order of `sitesIn`. A switch has its site's index, which Lua sends as a command. */
export function withSwitches(file: string, sites: readonly Site[]): string {
  const source = readFileSync(file, "utf8");
  const insertions = sites.flatMap((site, index) => {
    if (site.file !== file) return [];
    const [before, after] = site.wrap(
      file.endsWith(".lua") ? `(redis.call(${index}) == 1)` : `$isOn(${index})`,
    );
    return [
      { at: site.start, order: index + 1, code: before },
      { at: site.end, order: -index - 1, code: after },
    ];
  });
  insertions.sort((a, b) => a.at - b.at || a.order - b.order);
  const parts = insertions.map(
    ({ at, code }, index) => source.slice(insertions[index - 1]?.at ?? 0, at) + code,
  );
  return parts.join("") + source.slice(insertions.at(-1)?.at ?? 0);
}
