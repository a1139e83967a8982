/** Turns the statements of a model into a formula, with the source code that they name inlined. spec/README.md describes the notation. */
import { Formula, type Lazy, numberValue, UNSET, type Value } from "./formula.ts";
import { Interpreter, type Scope, type Step } from "./interpreter.ts";
import { isTrue } from "./operators.ts";
import { IT, match } from "./pattern.ts";
import { readExpression } from "./read-typescript.ts";
import { type ChangedFile, placeOf, type Site, siteOf, sourceFile } from "./source.ts";
import {
  type Expression,
  expressionsOf,
  ownExpressionsOf,
  remembered,
  type Statement,
  Untranslatable,
} from "./syntax.ts";

/** A piece of the source. With neither `reaches` nor `value`, it is the function's result. */
interface Excerpt {
  /** The signature of a function, a method, a constant or a script. */
  readonly in: string;
  /** Signatures of functions that it calls, if a pattern names their parameters. */
  readonly helpers?: readonly string[];
  /** The condition under which it reaches the statement with this pattern. */
  readonly reaches?: string;
  /** The value of `it` in this pattern. */
  readonly value?: string;
  /** By pattern: what expressions of that file stand for. A list gives the value before the first `await`, after it, and so on. */
  readonly where?: Readonly<Record<string, string | readonly string[]>>;
}

/** By signature, such as `near(a, b)`, or by name. */
export type Definitions = Readonly<Record<string, string | Excerpt>>;

export interface Variation {
  /** A comparison of the source, which may then have either result. */
  readonly weakened?: string;
  /** Values for unknowns. */
  readonly fixed?: Readonly<Record<string, number>>;
  /** Read instead of the file with its path. */
  readonly changed?: ChangedFile;
}

export interface Translation {
  readonly formula: Formula;
  /** The comparisons of the source that the formula contains, and the files that it has read. */
  readonly conditions: ReadonlySet<string>;
  readonly files: ReadonlySet<string>;
}

const MODEL: Scope = { file: undefined, variables: new Map(), given: () => undefined, awaits: 0 };
const parsedExpressions = new Map<string, Expression>();

export function translate(
  statements: readonly string[],
  definitions: Definitions,
  { weakened, fixed = {}, changed }: Variation = {},
): Translation {
  const formula = new Formula();
  const [conditions, files] = [new Set<string>(), new Set<string>()];
  const signatures = new Map(
    Object.keys(definitions).map((signature) => [signature.replace(/\(.*/, ""), signature]),
  );

  const read = (path: string) => (files.add(path), sourceFile(path, changed));
  const compared = (place: string, result: string) => {
    conditions.add(place);
    return place === weakened ? formula.unknown(`weakened ${result.replaceAll("|", "")}`, "Bool") : result;
  };
  const interpreter = new Interpreter(formula, { read, lookUp, compared });
  const valueOf = (text: string, scope: Scope) =>
    interpreter.valueOf(
      remembered(parsedExpressions, text, () => readExpression(text)),
      scope,
    );

  function lookUp(name: string): Value {
    const signature = signatures.get(name) ?? "";
    const definition = definitions[signature];
    if (definition === undefined)
      return /^(?:is|has)[A-Z]/.test(name)
        ? { isSet: formula.unknown(name, "Bool") }
        : numberValue(fixed[name] ?? formula.unknown(name, "Real"));
    const parameters = signature.match(/\w+/g)?.slice(1) ?? [];
    const call = (values: readonly Lazy[]) => {
      if (values.length !== parameters.length) throw new Error(`it doesn't fit ${signature}`);
      const scope = {
        ...MODEL,
        variables: new Map(parameters.map((each, index) => [each, values[index] ?? (() => UNSET)])),
      };
      return typeof definition === "string" ? valueOf(definition, scope) : excerpt(definition, scope);
    };
    return signature === name ? call([]) : { isSet: true, call };
  }

  function excerpt({ where = {}, reaches, value, ...named }: Excerpt, parameters: Scope): Value {
    const site = siteOf(named.in, named.helpers, changed);
    files.add(site.file.path);
    const known = new Map<string, Value>();
    const meaningsOf = meaningsIn(site, where);
    const given = (expression: Expression, awaits: number) => {
      const meanings = meaningsOf(expression);
      const meaning = meanings[awaits] ?? meanings.at(-1);
      return meaning === undefined
        ? undefined
        : remembered(known, meaning, () => valueOf(meaning, parameters));
    };
    const [body, scope] = [site.declaration.body ?? [], { ...MODEL, file: site.file, given }];
    const pattern = reaches ?? value;
    if (pattern === undefined) return interpreter.resultOf(interpreter.stepsOf(body, scope));
    const { expression, found } = placeOf(pattern, site);
    const step = stepOf(expression, body, scope, interpreter);
    if (reaches !== undefined) return { isSet: step.isReached() };
    return interpreter.valueOf(found.get(IT) ?? expression, step.scope);
  }

  for (const statement of statements) formula.assert(isTrue(formula, valueOf(statement, MODEL), false));
  formula.limitUnknowns();
  return { formula, conditions, files };
}

/** Throws if a pattern matches different expressions, which a proof would otherwise take for equal. */
function meaningsIn(
  site: Site,
  where: NonNullable<Excerpt["where"]>,
): (expression: Expression) => readonly string[] {
  const [patterns, texts] = [Object.keys(where), new Map<string, string>()];
  return (expression) => {
    const pattern = patterns.find((each) => match(each, expression, site) !== undefined);
    if (pattern === undefined) return [];
    const first = remembered(texts, pattern, () => expression.text);
    if (first !== expression.text)
      throw new Untranslatable(`in ${site.name}, ${pattern} matches both ${first} and ${expression.text}`);
    return [where[pattern] ?? []].flat();
  };
}

/** The step whose statement has the expression. In a callback, it's reached from the start of that callback. */
function stepOf(
  expression: Expression,
  body: readonly Statement[],
  scope: Scope,
  interpreter: Interpreter,
): Step {
  for (const step of interpreter.stepsOf(body, scope)) {
    const own = ownExpressionsOf(step.statement);
    if (own.includes(expression)) return step;
    const callback = own.find((each) => expressionsOf(each.body ?? []).includes(expression));
    if (callback !== undefined) return stepOf(expression, callback.body ?? [], step.scope, interpreter);
  }
  throw new Untranslatable(`src/${scope.file?.path}:${expression.line}: no step has ${expression.text}`);
}
