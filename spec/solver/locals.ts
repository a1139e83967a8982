/** Finds out which parameter or local variable each name of a file stands for, so that patterns needn't spell the name. */
import type { Expression, SourceFile, Statement } from "./syntax.ts";

type Local =
  | { readonly kind: "parameter"; readonly of: Expression; readonly index: number }
  /** Without a `value` if it's assigned again. */
  | { readonly kind: "variable"; value: Expression | undefined };

/** By the name's expression. The named functions and constants of a file have no entry, nor have imports and globals. */
export type Locals = ReadonlyMap<Expression, Local>;

type Names = Map<string, Local>;

export function localsOf({ path, statements, methods }: Omit<SourceFile, "locals">): Locals {
  const locals = new Map<Expression, Local>();

  function visit(expression: Expression, names: Names): void {
    const { kind, text, parts, body = [] } = expression;
    const local = kind === "name" ? names.get(text) : undefined;
    if (local !== undefined) locals.set(expression, local);
    // The parts of a destructured value are shared by its names, and belong to the scope before the first.
    for (const part of parts) if (!locals.has(part)) visit(part, names);
    if (kind !== "function") return;
    const parameters = (expression.names ?? []).map(
      (name, index) => [name, { kind: "parameter", of: expression, index }] as const,
    );
    visitAll(body, new Map([...names, ...parameters]));
  }

  function visitAll(block: readonly Statement[], names: Names): void {
    for (const statement of block) {
      if (!locals.has(statement.value)) visit(statement.value, names);
      if (statement.kind === "declare")
        names.set(statement.target.text, { kind: "variable", value: statement.value });
      if ("target" in statement) visit(statement.target, names);
      const assigned = statement.kind === "assign" ? locals.get(statement.target) : undefined;
      if (assigned?.kind === "variable") assigned.value = undefined;
      if (statement.kind === "if")
        for (const side of [statement.yes, statement.no]) visitAll(side, new Map(names));
      if (statement.kind === "loop")
        visitAll(
          statement.body,
          new Map(names).set(statement.item ?? "", { kind: "variable", value: undefined }),
        );
    }
  }

  // The variables at the top of a Lua file are locals too.
  const top: Names = new Map();
  for (const statement of statements)
    if (path.endsWith(".lua") && statement.value.kind !== "function") visitAll([statement], top);
    else visit(statement.value, top);
  for (const { value } of methods.values()) visit(value, top);
  return locals;
}
