/** One syntax tree for TypeScript, Lua and the models. Anything that it lacks becomes `other`, which throws if a proof depends on it. */
import type { Locals } from "./locals.ts";

export interface Expression {
  readonly kind:
    | "number"
    | "string"
    | "boolean" // `false` also stands for undefined, nil and NaN.
    | "name"
    | "member" // Of `parts[0]`.
    | "index" // `parts[0][parts[1]]`
    | "call" // The callee, then the arguments.
    | "operator" // As JavaScript spells it. Lua's `and`, `or` and `not` stay, since 0 is true there.
    | "record"
    | "list"
    | "spread"
    | "function"
    | "other";
  /** The source text, on one line and without `?.`. */
  readonly text: string;
  readonly line: number;
  /** Its offsets in the file, unless the source only implies it. */
  readonly span?: readonly [from: number, to: number];
  /** The literal, member or operator, or which `other` syntax it is. */
  readonly value?: string;
  readonly parts: readonly Expression[];
  /** A record's keys, or a function's parameters. */
  readonly names?: readonly string[];
  readonly body?: readonly Statement[];
}

export type Statement = { readonly value: Expression } & (
  | { readonly kind: "declare" | "assign"; readonly target: Expression }
  | { readonly kind: "if"; readonly yes: readonly Statement[]; readonly no: readonly Statement[] }
  /** With an `item`, it runs for each of the list `value`. Otherwise it runs once, for one key or one round. */
  | { readonly kind: "loop"; readonly item?: string; readonly body: readonly Statement[] }
  | { readonly kind: "return" | "break" | "effect" | "other" }
);

interface Method {
  readonly value: Expression;
  /** The class. */
  readonly owner: string;
  readonly isGetter: boolean;
}

export interface SourceFile {
  /** Inside src/. */
  readonly path: string;
  readonly statements: readonly Statement[];
  /** By `this.name`. */
  readonly methods: ReadonlyMap<string, Method>;
  /** By local name. A namespace has no `name`. */
  readonly imports: ReadonlyMap<string, { readonly path: string; readonly name?: string }>;
  readonly locals: Locals;
}

/** The source has something that a proof depends on, and that can't be translated. */
export class Untranslatable extends Error {}

export function isLua(file: SourceFile | undefined): boolean {
  return file?.path.endsWith(".lua") === true;
}

export function oneLine(text: string): string {
  return text.replaceAll(/\s+/g, " ").replaceAll("?.[", "[").replaceAll("?.", ".");
}

/** An expression that the source only implies. */
export function implied(
  { line }: Pick<Expression, "line">,
  kind: Expression["kind"],
  text: string,
  ...parts: Expression[]
): Expression {
  return { kind, text, line, value: text, parts };
}

export function itemOf(list: Expression, index: number): Expression {
  return {
    ...implied(list, "index", `${list.text}[${index}]`, list, implied(list, "number", String(index))),
    value: "",
  };
}

export function expressionsIn(expression: Expression): Expression[] {
  return [expression, ...expression.parts.flatMap(expressionsIn)];
}

/** Includes those of nested functions. */
export function statementsIn(statements: readonly Statement[]): Statement[] {
  return statements.flatMap((statement) => [
    statement,
    ...[...blocksOf(statement), statement.value.body ?? []].flatMap(statementsIn),
  ]);
}

/** The statement's own expressions, without those of its blocks and functions. An assignment is the operator `=`. */
export function ownExpressionsOf(statement: Statement): Expression[] {
  const { value } = statement;
  if (statement.kind !== "assign") return expressionsIn(value);
  return expressionsIn(
    remembered(assignments, statement, () => implied(value, "operator", "=", statement.target, value)),
  );
}

const assignments = new Map<Statement, Expression>();

/** All of them, at any depth. */
export function expressionsOf(statements: readonly Statement[]): Expression[] {
  return statements.flatMap((statement) => {
    const own = ownExpressionsOf(statement);
    return [...own, ...[...own.map(({ body = [] }) => body), ...blocksOf(statement)].flatMap(expressionsOf)];
  });
}

function blocksOf(statement: Statement): (readonly Statement[])[] {
  return statement.kind === "if"
    ? [statement.yes, statement.no]
    : "body" in statement
      ? [statement.body]
      : [];
}

export function remembered<Key, T>(known: Map<Key, T>, key: Key, make: (key: Key) => T): T {
  const before = known.get(key);
  if (before !== undefined) return before;
  const value = make(key);
  known.set(key, value);
  return value;
}
