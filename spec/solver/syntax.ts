/** One syntax tree for TypeScript, Lua and the models. Anything that it lacks becomes `other`, which throws if a proof depends on it. */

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
  /** The literal, member or operator. */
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

export interface SourceFile {
  /** Inside src/. */
  readonly path: string;
  readonly statements: readonly Statement[];
  /** By `this.name`. */
  readonly methods: ReadonlyMap<string, { readonly value: Expression; readonly isGetter: boolean }>;
  /** By local name. A namespace has no `name`. */
  readonly imports: ReadonlyMap<string, { readonly path: string; readonly name?: string }>;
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
  return implied(list, "index", `${list.text}[${index}]`, list, implied(list, "number", String(index)));
}

export function expressionsIn(expression: Expression): Expression[] {
  return [expression, ...expression.parts.flatMap(expressionsIn)];
}

/** Includes those of nested functions. */
export function statementsIn(statements: readonly Statement[]): Statement[] {
  return statements.flatMap((statement) => {
    const blocks =
      statement.kind === "if" ? [statement.yes, statement.no] : "body" in statement ? [statement.body] : [];
    return [statement, ...[...blocks, statement.value.body ?? []].flatMap(statementsIn)];
  });
}
