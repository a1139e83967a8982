/** Finds expressions of the source by their shape, whatever its parameters and local variables are called. spec/README.md has the notation. */
import { readLuaPattern } from "./read-lua.ts";
import { readExpression } from "./read-typescript.ts";
import { type Expression, isLua, remembered, type SourceFile } from "./syntax.ts";

/** Marks the part of a pattern that is wanted. */
export const IT = "it";

export interface Context {
  readonly file: SourceFile;
  /** By function: what the patterns call its parameters. */
  readonly parameters: ReadonlyMap<Expression, readonly string[]>;
}

/** What `it` and the wildcards have matched. */
export type Match = ReadonlyMap<string, Expression>;

const [luaShapes, typeScriptShapes] = [new Map<string, Expression>(), new Map<string, Expression>()];

export function match(pattern: string, expression: Expression, context: Context): Match | undefined {
  const shape = isLua(context.file)
    ? remembered(luaShapes, pattern, readLuaPattern)
    : remembered(typeScriptShapes, pattern, readExpression);
  if (shape.kind !== "name" && shape.kind !== expression.kind) return undefined;
  const found = new Map<string, Expression>();
  return fits(shape, expression, context, found) ? found : undefined;
}

function fits(
  shape: Expression,
  expression: Expression,
  context: Context,
  found: Map<string, Expression>,
): boolean {
  if (shape.kind === "name") {
    if (shape.text !== IT && !shape.text.startsWith("_")) return shape.text === nameOf(expression, context);
    found.set(shape.text, expression);
    return true;
  }
  if (shape.kind !== expression.kind || shape.value !== expression.value) return false;
  const { parts, names = [] } = expression;
  const mayHaveMore = shape.kind === "call" || shape.kind === "record";
  if (!mayHaveMore && parts.length !== shape.parts.length) return false;
  return shape.parts.every((each, index) => {
    const part = parts[shape.kind === "record" ? names.lastIndexOf(shape.names?.[index] ?? "") : index];
    return partFits(each, part, context, found);
  });
}

/** A variable that is never assigned again stands for its value. `it` is evaluated where it stands, so it must not lie in that value. */
function partFits(
  shape: Expression,
  part: Expression | undefined,
  context: Context,
  found: Map<string, Expression>,
): boolean {
  if (part === undefined) return false;
  if (fits(shape, part, context, found)) return true;
  const local = context.file.locals.get(part);
  return local?.kind === "variable" && !hasIt(shape) && partFits(shape, local.value, context, found);
}

function hasIt({ text, parts }: Expression): boolean {
  return text === IT || parts.some(hasIt);
}

/** The name by which a pattern can mean this expression. */
function nameOf(expression: Expression, { file, parameters }: Context): string | undefined {
  if (expression.kind !== "name") return undefined;
  const local = file.locals.get(expression);
  if (local === undefined) return expression.text;
  return local.kind === "parameter" ? parameters.get(local.of)?.[local.index] : undefined;
}
