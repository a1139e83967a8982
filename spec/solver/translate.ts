/** Turns the statements of a model into a formula, with the source code that they name inlined. spec/README.md describes the notation. */
import { readFileSync } from "node:fs";

import { Formula, type Lazy, lazy, numberValue, UNSET, type Value } from "./formula.ts";
import { Interpreter, type Scope, type Step, Untranslatable } from "./interpreter.ts";
import { isTrue } from "./operators.ts";
import { readLua } from "./read-lua.ts";
import { readExpression, readTypeScript } from "./read-typescript.ts";
import {
  type Expression,
  expressionsIn,
  implied,
  type SourceFile,
  type Statement,
  statementsIn,
} from "./syntax.ts";

/** A piece of the source. With neither `reaches`, `argument` nor `assigns`, it is the function's result. */
interface Excerpt {
  /** Inside src/. */
  readonly file: string;
  /** A function, a method, or the callee of a callback. Without it, the top level of a script. */
  readonly in?: string;
  /** The condition under which it reaches the statement that contains this text. */
  readonly reaches?: string;
  /** With `reaches`: not that condition, but the value that this variable has there. */
  readonly variable?: string;
  /** An argument, counted from 0, of the call whose callee has this text. */
  readonly argument?: readonly [string, number];
  /** The value that it gives to this variable or field. */
  readonly assigns?: string;
  /** What expressions of that file stand for. A list gives the value before the first `await`, after it, and so on. */
  readonly where?: Readonly<Record<string, string | readonly string[]>>;
}

/** By signature, such as `near(a, b)`, or by name. */
export type Definitions = Readonly<Record<string, string | Excerpt>>;

export interface Variation {
  /** A comparison of the source, which may then have either result. */
  readonly weakened?: string;
  /** Values for unknowns. */
  readonly fixed?: Readonly<Record<string, number>>;
  /** A change of the source text. */
  readonly change?: { readonly file: string; readonly find: string; readonly replace: string };
}

export interface Translation {
  readonly formula: Formula;
  /** The comparisons of the source that the formula contains, and the files that it has read. */
  readonly conditions: ReadonlySet<string>;
  readonly files: ReadonlySet<string>;
}

const MODEL: Scope = { file: undefined, variables: new Map(), given: () => undefined, awaits: 0 };
const parsedFiles = new Map<string, SourceFile>();
const parsedExpressions = new Map<string, Expression>();

export function translate(
  statements: readonly string[],
  definitions: Definitions,
  { weakened, fixed = {}, change }: Variation = {},
): Translation {
  const formula = new Formula();
  const [conditions, files] = [new Set<string>(), new Set<string>()];
  const signatures = new Map(
    Object.keys(definitions).map((signature) => [signature.replace(/\(.*/, ""), signature]),
  );

  const read = (path: string) => (
    files.add(path),
    sourceFile(path, change?.file === path ? change : undefined)
  );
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

  function excerpt({ where = {}, ...site }: Excerpt, parameters: Scope): Value {
    const file = read(site.file);
    const known = new Map<string, Value>();
    const given = (text: string, awaits: number) => {
      const meanings = Object.hasOwn(where, text) ? [where[text] ?? []].flat() : [];
      const meaning = meanings[awaits] ?? meanings.at(-1);
      return meaning === undefined
        ? undefined
        : remembered(known, meaning, () => valueOf(meaning, parameters));
    };
    const body = without(Object.keys(where), bodyOf(file, site.in));
    const steps = interpreter.stepsOf(body, { file, variables: new Map(), given, awaits: 0 });
    const found = steps.flatMap((step) => partsOf(step, site).map((part) => lazy(() => part(interpreter))));
    if ((site.reaches ?? site.argument ?? site.assigns) === undefined) return interpreter.resultOf(steps);
    if (found[0] === undefined || found.length > 1)
      throw new Untranslatable(
        `src/${site.file} has ${found.length} places, not one, for ${JSON.stringify(site)}`,
      );
    return found[0]();
  }

  for (const statement of statements) formula.assert(isTrue(formula, valueOf(statement, MODEL), false));
  formula.limitUnknowns();
  return { formula, conditions, files };
}

function partsOf(
  { statement, scope, isReached }: Step,
  { reaches, variable, argument, assigns }: Excerpt,
): ((interpreter: Interpreter) => Value)[] {
  const target = "target" in statement ? statement.target.text : undefined;
  const valueOf = (part: Expression | undefined) => (interpreter: Interpreter) =>
    part === undefined ? UNSET : interpreter.valueOf(part, scope);
  if (statement.value.kind === "function") return [];
  if (reaches !== undefined) {
    const text = target === undefined ? statement.value.text : `${target} = ${statement.value.text}`;
    if (!text.includes(reaches)) return [];
    return [
      variable === undefined
        ? () => ({ isSet: isReached() })
        : valueOf(implied(statement.value, "name", variable)),
    ];
  }
  if (argument === undefined)
    return assigns !== undefined && target === assigns && statement.value.kind !== "boolean"
      ? [valueOf(statement.value)]
      : [];
  return expressionsIn(statement.value)
    .filter(({ kind, parts }) => kind === "call" && parts[0]?.text === argument[0])
    .map(({ parts }) => valueOf(parts[argument[1] + 1]));
}

function bodyOf(file: SourceFile, name: string | undefined): readonly Statement[] {
  if (name === undefined) return file.statements;
  const statements = statementsIn([
    ...file.statements,
    ...[...file.methods.values()].flatMap(({ value }) => value.body ?? []),
  ]);
  const declared = () => statements.find((each) => each.kind === "declare" && each.target.text === name);
  const callback = () =>
    statements
      .find(({ value }) => value.kind === "call" && value.parts[0]?.text === name)
      ?.value.parts.at(-1);
  const { body } = (file.methods.get(`this.${name}`) ?? declared())?.value ?? callback() ?? {};
  if (body === undefined) throw new Untranslatable(`src/${file.path} has no function ${name}`);
  return body;
}

/** Leaves out the declarations of the variables that a model gives. */
function without(names: readonly string[], statements: readonly Statement[]): Statement[] {
  return statements.flatMap((each): Statement[] => {
    if (each.kind === "if") return [{ ...each, yes: without(names, each.yes), no: without(names, each.no) }];
    if (each.kind === "loop") return [{ ...each, body: without(names, each.body) }];
    return each.kind === "declare" && names.includes(each.target.text)
      ? [{ kind: "effect", value: each.value }]
      : [each];
  });
}

function sourceFile(path: string, change: Variation["change"]): SourceFile {
  return remembered(parsedFiles, JSON.stringify([path, change]), () => {
    const parts = readFileSync(new URL(`../../src/${path}`, import.meta.url), "utf8").split(
      change?.find ?? "\0",
    );
    if (change !== undefined && parts.length !== 2)
      throw new Untranslatable(`src/${path} must have this exactly once: ${change.find}`);
    return (path.endsWith(".lua") ? readLua : readTypeScript)(path, parts.join(change?.replace));
  });
}

function remembered<T>(known: Map<string, T>, key: string, make: () => T): T {
  const value = known.get(key) ?? make();
  known.set(key, value);
  return value;
}
