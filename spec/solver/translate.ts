/**
 * Turns the statements of a model into a formula, with the functions of src/rules.ts that they name inlined. Both are TypeScript: numbers,
 * Booleans, records, `const`, `if` and `return`. Anything else throws if a proof depends on it.
 */
import { readFileSync } from "node:fs";

import ts from "typescript";

import { Formula, type Sort, type Term } from "./formula.ts";

/** The result of a function of the rules. */
interface Excerpt {
  /** Its name, and a name for each parameter: `leadUs(given)`. */
  readonly in: string;
  /** By those names: the arguments. */
  readonly where: Readonly<Record<string, string>>;
}

/** By signature, such as `near(a, b)`, or by name. */
export type Definitions = Readonly<Record<string, string | Excerpt>>;

export interface Variation {
  /** A comparison of the rules, which may then have either result. */
  readonly weakened?: string;
  /** Values for unknowns. */
  readonly fixed?: Readonly<Record<string, number>>;
}

export interface Translation {
  readonly formula: Formula;
  /** The comparisons of the rules that the formula contains. */
  readonly conditions: ReadonlySet<string>;
}

type Value =
  | { readonly sort: Sort; readonly term: Term }
  | { readonly sort: "record"; readonly field: Scope }
  | { readonly sort: "function"; readonly call: (values: readonly Lazy[]) => Value };

/** Only what a proof depends on is translated. */
type Lazy = () => Value;
type Scope = (name: string) => Value;

const RULES = parse("src/rules.ts", readFileSync(new URL("../../src/rules.ts", import.meta.url), "utf8"));
const ORDERS = new Set(["<", "<=", ">", ">="]);
const EQUALITIES = new Set(["==", "===", "!=", "!=="]);

export function translate(
  statements: readonly string[],
  definitions: Definitions,
  variation: Variation = {},
): Translation {
  const translator = new Translator(definitions, variation);
  for (const statement of statements) translator.assert(statement);
  return translator;
}

class Translator implements Translation {
  readonly formula = new Formula();
  readonly conditions = new Set<string>();
  readonly #definitions: Definitions;
  readonly #variation: Variation;

  constructor(definitions: Definitions, variation: Variation) {
    this.#definitions = definitions;
    this.#variation = variation;
  }

  assert(statement: string): void {
    this.formula.assert(termOf("Bool", this.#valueOf(expressionIn(statement), this.#model)));
  }

  /** A name that the model doesn't define is an unknown. */
  readonly #model: Scope = (name) => {
    const [signature, definition] =
      Object.entries(this.#definitions).find(([each]) => namesIn(each)[0] === name) ?? [];
    if (signature === undefined || definition === undefined)
      return /^(?:is|has)[A-Z]/.test(name)
        ? bool(this.formula.unknown(name, "Bool"))
        : real(this.#variation.fixed?.[name] ?? this.formula.unknown(name, "Real"));
    const text = typeof definition === "string" ? definition : undefined;
    const call = (values: readonly Lazy[]) => {
      const scope = bound(namesIn(signature).slice(1), values, this.#model);
      return text === undefined
        ? this.#excerpt(definition as Excerpt, scope)
        : this.#valueOf(expressionIn(text), scope);
    };
    return signature === name ? call([]) : { sort: "function", call };
  };

  #excerpt({ in: signature, where }: Excerpt, scope: Scope): Value {
    const [name = "", ...parameters] = namesIn(signature);
    const values = parameters.map((each) => () => this.#valueOf(expressionIn(where[each] ?? ""), scope));
    return callOf(this.#rules(name), values);
  }

  readonly #rules: Scope = (name) => {
    for (const statement of RULES.statements) {
      if (ts.isFunctionDeclaration(statement) && statement.name?.text === name)
        return { sort: "function", call: (values) => this.#call(statement, values) };
      const constant = constantsOf(statement).find((each) => each.name.getText() === name);
      if (constant?.initializer !== undefined) return this.#valueOf(constant.initializer, this.#rules);
    }
    throw new Error(`${RULES.fileName} declares no function or constant ${name}`);
  };

  #call(node: ts.FunctionDeclaration, values: readonly Lazy[]): Value {
    if (values.length !== node.parameters.length) untranslatable(node, "the number of arguments differs");
    const scope = node.parameters.reduce((outer, parameter, index) => {
      if (parameter.initializer ?? parameter.dotDotDotToken) untranslatable(parameter);
      return declared(parameter.name, values[index]!, outer);
    }, this.#rules);
    return this.#resultOf(node.body?.statements ?? [], scope);
  }

  #resultOf([first, ...rest]: readonly ts.Statement[], scope: Scope): Value {
    if (first === undefined) throw new Error("a function of the rules ends without a result");
    if (ts.isReturnStatement(first) && first.expression) return this.#valueOf(first.expression, scope);
    if (ts.isIfStatement(first)) {
      // A side must return, so that none of its names reaches the rest.
      const side = (node: ts.Statement | undefined) => () =>
        this.#resultOf(node === undefined ? rest : ts.isBlock(node) ? node.statements : [node], scope);
      const condition = this.#valueOf(first.expression, scope);
      return this.#choose(condition, side(first.thenStatement), side(first.elseStatement));
    }
    const constants = constantsOf(first);
    if (constants.length === 0) untranslatable(first);
    const inner = constants.reduce(
      (outer, { name, initializer }) => declared(name, () => this.#valueOf(initializer!, outer), outer),
      scope,
    );
    return this.#resultOf(rest, inner);
  }

  #valueOf(node: ts.Expression, scope: Scope): Value {
    const lazy = (part: ts.Expression) => () => this.#valueOf(part, scope);
    if (ts.isParenthesizedExpression(node)) return this.#valueOf(node.expression, scope);
    if (ts.isNumericLiteral(node)) return real(Number(node.text));
    if (node.kind === ts.SyntaxKind.TrueKeyword) return bool(true);
    if (node.kind === ts.SyntaxKind.FalseKeyword) return bool(false);
    if (ts.isIdentifier(node)) {
      if (["Infinity", "NaN", "undefined"].includes(node.text)) untranslatable(node);
      return node.text === "Math" ? { sort: "record", field: this.#math } : scope(node.text);
    }
    if (ts.isPropertyAccessExpression(node)) return fieldOf(lazy(node.expression)(), node.name.text);
    if (ts.isCallExpression(node)) return callOf(lazy(node.expression)(), node.arguments.map(lazy));
    if (ts.isBinaryExpression(node)) return this.#operate(node, lazy(node.left)(), lazy(node.right));
    if (ts.isConditionalExpression(node))
      return this.#choose(lazy(node.condition)(), lazy(node.whenTrue), lazy(node.whenFalse));
    if (ts.isPrefixUnaryExpression(node) && node.operator === ts.SyntaxKind.ExclamationToken)
      return bool(this.formula.not(termOf("Bool", lazy(node.operand)())));
    if (ts.isPrefixUnaryExpression(node) && node.operator === ts.SyntaxKind.MinusToken)
      return real(this.formula.arithmetic("-", termOf("Real", lazy(node.operand)())));
    if (!ts.isObjectLiteralExpression(node) || !node.properties.every(ts.isPropertyAssignment))
      untranslatable(node);
    const fields = node.properties.filter(ts.isPropertyAssignment);
    const field = (name: string) =>
      fields.find((each) => each.name.getText() === name) ?? untranslatable(node, `it lacks ${name}`);
    return { sort: "record", field: (name) => this.#valueOf(field(name).initializer, scope) };
  }

  #operate(node: ts.BinaryExpression, left: Value, right: Lazy): Value {
    const { formula } = this;
    const operator = node.operatorToken.getText();
    if (operator === "&&") return this.#choose(left, right, () => bool(false));
    if (operator === "||") return this.#choose(left, () => bool(true), right);
    const [a, b] = [termOf("Real", left), termOf("Real", right())];
    if (/^[-+*/]$/.test(operator)) return real(formula.arithmetic(operator, a, b));
    if (!ORDERS.has(operator) && !EQUALITIES.has(operator)) untranslatable(node);
    const compared = formula.compare(ORDERS.has(operator) ? operator : "=", a, b);
    const result = operator.startsWith("!") ? formula.not(compared) : compared;
    if (node.getSourceFile() !== RULES || typeof result !== "string") return bool(result);
    const place = placeOf(node);
    this.conditions.add(place);
    return bool(place === this.#variation.weakened ? formula.unknown(`weakened ${result}`, "Bool") : result);
  }

  /** Translates only the sides that can be taken. */
  #choose(condition: Value, yes: Lazy, no: Lazy): Value {
    const term = termOf("Bool", condition);
    if (typeof term === "boolean") return term ? yes() : no();
    const [a, b] = [yes(), no()];
    const sort = a.sort === "Bool" ? "Bool" : "Real";
    return { sort, term: this.formula.either(sort, term, termOf(sort, a), termOf(sort, b)) };
  }

  readonly #math: Scope = (name) => {
    const { formula } = this;
    const extreme = (operator: string, terms: readonly Term[]) =>
      terms.reduce((a, b) => formula.either("Real", formula.compare(operator, a, b), a, b));
    const apply = (first: Term, ...rest: Term[]): Term => {
      if (name === "max" || name === "min") return extreme(name === "max" ? ">" : "<", [first, ...rest]);
      if (name === "floor" || name === "ceil") return formula.rounded(name, first);
      if (name !== "abs") throw new Error(`can't translate Math.${name}`);
      return formula.either("Real", formula.compare("<", first, 0), formula.arithmetic("-", first), first);
    };
    const call = (values: readonly Lazy[]) =>
      real(apply(...(values.map((value) => termOf("Real", value())) as [Term])));
    return { sort: "function", call };
  };
}

const real = (term: Term): Value => ({ sort: "Real", term });
const bool = (term: Term): Value => ({ sort: "Bool", term });
const namesIn = (signature: string) => signature.match(/\w+/g) ?? [];

function termOf(sort: Sort, value: Value): Term {
  if (value.sort !== sort) throw new Error(`a ${value.sort} stands where a ${sort} is needed`);
  return value.term;
}

function fieldOf(value: Value, name: string): Value {
  if (value.sort !== "record") throw new Error(`a ${value.sort} has no field ${name}`);
  return value.field(name);
}

function callOf(value: Value, values: readonly Lazy[]): Value {
  if (value.sort !== "function") throw new Error(`a ${value.sort} can't be called`);
  return value.call(values);
}

function bound(names: readonly string[], values: readonly Lazy[], outer: Scope): Scope {
  if (values.length !== names.length) throw new Error(`${values.length} values don't fit (${names.join()})`);
  return (name) => values[names.indexOf(name)]?.() ?? outer(name);
}

function declared(name: ts.BindingName, value: Lazy, outer: Scope): Scope {
  if (ts.isIdentifier(name)) return bound([name.text], [value], outer);
  if (!ts.isObjectBindingPattern(name)) untranslatable(name);
  return name.elements.reduce((scope, element) => {
    if (element.initializer ?? element.dotDotDotToken) untranslatable(element);
    return declared(
      element.name,
      () => fieldOf(value(), (element.propertyName ?? element.name).getText()),
      scope,
    );
  }, outer);
}

function constantsOf(node: ts.Statement): readonly ts.VariableDeclaration[] {
  const isConstant = ts.isVariableStatement(node) && (node.declarationList.flags & ts.NodeFlags.Const) !== 0;
  return isConstant ? node.declarationList.declarations : [];
}

function parse(name: string, text: string): ts.SourceFile {
  const file = ts.createSourceFile(name, text, ts.ScriptTarget.Latest, true);
  if ((Reflect.get(file, "parseDiagnostics") as readonly unknown[]).length > 0)
    throw new SyntaxError(`can't parse ${text}`);
  return file;
}

function expressionIn(text: string): ts.Expression {
  const [statement, ...more] = parse("a model", `(${text})`).statements;
  if (statement === undefined || !ts.isExpressionStatement(statement) || more.length > 0)
    throw new SyntaxError(`not an expression: ${text}`);
  return statement.expression;
}

function placeOf(node: ts.Node): string {
  const file = node.getSourceFile();
  return `${file.fileName}:${file.getLineAndCharacterOfPosition(node.getStart()).line + 1}: ${node.getText()}`;
}

function untranslatable(node: ts.Node, reason = "this syntax is unknown"): never {
  throw new Error(`${placeOf(node)}: ${reason}`);
}
