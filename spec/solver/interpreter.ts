/**
 * Runs source code on unknown numbers. The result of a branch is a choice between both sides, and each statement gets the condition under
 * which it is reached. Calls are inlined for their result: what they change is not followed.
 */
import {
  type Formula,
  itemAt,
  type Lazy,
  lazy,
  numberValue,
  type Term,
  UNSET,
  type Value,
} from "./formula.ts";
import { builtIn, callOf, COMPARISONS, isTrue, memberOfList, numberOf, operate } from "./operators.ts";
import {
  type Expression,
  expressionsIn,
  isLua,
  type SourceFile,
  type Statement,
  statementsIn,
  Untranslatable,
} from "./syntax.ts";

export interface Scope {
  /** Undefined in a model. */
  readonly file: SourceFile | undefined;
  /** By their text, such as `now` or `this.#won`. */
  readonly variables: ReadonlyMap<string, Lazy>;
  /** What a model says an expression of this file stands for. */
  readonly given: (expression: Expression, awaits: number) => Value | undefined;
  /** How many `await`s the function has passed. */
  readonly awaits: number;
}

export interface Step {
  readonly statement: Statement;
  readonly scope: Scope;
  readonly isReached: Lazy<Term>;
}

type State = Omit<Step, "statement">;

export interface Surroundings {
  read(path: string): SourceFile;
  /** A name in a model. */
  lookUp(name: string): Value;
  /** Called with each comparison of the source whose result is open. Returns the result to use. */
  compared(place: string, result: string): Term;
}

export class Interpreter {
  readonly #formula: Formula;
  readonly #around: Surroundings;

  constructor(formula: Formula, around: Surroundings) {
    this.#formula = formula;
    this.#around = around;
  }

  valueOf(expression: Expression, scope: Scope): Value {
    const { text, line } = expression;
    try {
      return (
        scope.variables.get(text)?.() ??
        scope.given(expression, scope.awaits) ??
        this.#compute(expression, scope)
      );
    } catch (error) {
      if (error instanceof Untranslatable || !(error instanceof Error)) throw error;
      const place = scope.file === undefined ? "a model" : `src/${scope.file.path}:${line}`;
      throw new Untranslatable(`${place}: can't translate ${text}: ${error.message}`);
    }
  }

  /** Every statement of a function, in order. */
  stepsOf(body: readonly Statement[], scope: Scope): Step[] {
    const steps: Step[] = [];
    this.#runAll(body, { scope, isReached: () => true }, steps);
    return steps;
  }

  resultOf(steps: readonly Step[]): Value {
    const exits = steps.filter(({ statement }) => statement.kind === "return");
    const from = (index: number): Value => {
      const exit = exits[index];
      if (exit === undefined) return UNSET;
      const result = () => this.valueOf(exit.statement.value, exit.scope);
      return this.#formula.choose(exit.isReached(), result, () => from(index + 1));
    };
    return from(0);
  }

  #compute(expression: Expression, scope: Scope): Value {
    const { kind, text, value = "", parts } = expression;
    const values = parts.map((part) => lazy(() => this.valueOf(part, scope)));
    const [first = () => UNSET, second = first] = values;
    switch (kind) {
      case "number":
        return numberValue(Number(value));
      case "string":
        return this.#formula.string(value);
      case "boolean":
        return { isSet: value === "true" };
      case "name":
        return builtIn(this.#formula, text) ?? this.#named(text, scope);
      case "member":
        return builtIn(this.#formula, text) ?? this.#method(text, scope) ?? this.#member(first(), value);
      case "index": {
        const index = numberOf(second());
        if (typeof index !== "number") throw new Error("the index isn't constant");
        return itemAt(first(), index);
      }
      case "call":
        return callOf(first(), spread(parts, values).slice(1));
      case "list":
        return { isSet: true, items: spread(parts, values) };
      case "spread":
        return first();
      case "record":
        return { isSet: true, field: (name) => fieldOf(expression, values, name) };
      case "function":
        return { isSet: true, call: (given) => this.#call(expression, given, scope) };
      case "operator":
        return this.#operate(expression, values, scope);
      case "other":
        throw new Error("this syntax is unknown");
    }
  }

  #operate({ value = "", text, line }: Expression, operands: readonly Lazy[], { file }: Scope): Value {
    const result = operate(this.#formula, value, operands, isLua(file));
    if (file === undefined || !COMPARISONS.has(value) || typeof result.isSet !== "string") return result;
    return { isSet: this.#around.compared(`src/${file.path}:${line}: ${text}`, result.isSet) };
  }

  #named(name: string, scope: Scope): Value {
    const { file } = scope;
    if (name === "Infinity") return this.#formula.infinity();
    if (file === undefined) return this.#around.lookUp(name);
    const declared = file.statements.find((each) => each.kind === "declare" && each.target.text === name);
    if (declared !== undefined) return this.valueOf(declared.value, { ...scope, variables: new Map() });
    const imported = file.imports.get(name);
    if (imported === undefined) throw new Error("the model doesn't say what it stands for");
    const other = {
      file: this.#around.read(imported.path),
      variables: new Map(),
      given: () => undefined,
      awaits: 0,
    };
    if (imported.name !== undefined) return this.#named(imported.name, other);
    return { isSet: true, field: (member) => this.#named(member, other) };
  }

  #method(text: string, scope: Scope): Value | undefined {
    const method = scope.file?.methods.get(text);
    if (method === undefined) return undefined;
    const fields = [...scope.variables].filter(([name]) => name.startsWith("this."));
    const value = this.valueOf(method.value, { ...scope, variables: new Map(fields) });
    return method.isGetter ? callOf(value, []) : value;
  }

  #member({ isSet, field, items }: Value, name: string): Value {
    if (isSet === false) return UNSET;
    const member = items === undefined ? field?.(name) : memberOfList(this.#formula, items, name);
    if (member === undefined) throw new Error("the model doesn't say what it stands for");
    return this.#formula.choose(
      isSet,
      () => member,
      () => UNSET,
    );
  }

  #call({ names = [], body = [] }: Expression, values: readonly Lazy[], scope: Scope): Value {
    const parameters = names.map((name, index) => [name, values[index] ?? (() => UNSET)] as const);
    return this.resultOf(
      this.stepsOf(body, { ...scope, variables: new Map([...scope.variables, ...parameters]) }),
    );
  }

  #runAll(statements: readonly Statement[], from: State, steps: Step[]): State {
    return statements.reduce((state, statement) => this.#run(statement, state, steps), from);
  }

  #run(statement: Statement, before: State, steps: Step[]): State {
    steps.push({ statement, ...before });
    const value = lazy(() => this.valueOf(statement.value, before.scope));
    const waits = expressionsIn(statement.value).some(
      (each) => each.kind === "operator" && each.value === "await",
    );
    const state = { ...before, scope: { ...before.scope, awaits: before.scope.awaits + Number(waits) } };
    switch (statement.kind) {
      case "declare":
      case "assign":
        return withVariable(state, statement.target.text, value);
      case "effect":
        return state;
      case "return":
      case "break":
        return { ...state, isReached: () => false };
      case "if":
        return this.#branch(
          statement,
          lazy(() => isTrue(this.#formula, value(), isLua(state.scope.file))),
          state,
          steps,
        );
      case "loop":
        return this.#loop(statement, value, state, steps);
      case "other":
        throw new Untranslatable(
          `src/${state.scope.file?.path}:${statement.value.line}: can't translate this statement`,
        );
    }
  }

  #branch(
    statement: Statement & { kind: "if" },
    condition: Lazy<Term>,
    { scope, isReached }: State,
    steps: Step[],
  ): State {
    const formula = this.#formula;
    const side = (statements: readonly Statement[], isTaken: Lazy<Term>) =>
      this.#runAll(
        statements,
        { scope, isReached: lazy(() => isReached() !== false && formula.and(isReached(), isTaken())) },
        steps,
      );
    const [yes, no] = [side(statement.yes, condition), side(statement.no, () => formula.not(condition()))];
    if (isExit(statement.yes.at(-1))) return no;
    if (isExit(statement.no.at(-1))) return yes;
    const inside = statementsIn([...statement.yes, ...statement.no]);
    const variables = new Map(scope.variables);
    for (const each of inside) {
      // A variable that only one side declares ends with that side.
      if (each.kind !== "assign") continue;
      const on = (state: State) => () => this.valueOf(each.target, state.scope);
      variables.set(
        each.target.text,
        lazy(() => formula.choose(condition(), on(yes), on(no))),
      );
    }
    const awaits = Math.max(yes.scope.awaits, no.scope.awaits);
    const isPassed = inside.some(isExit)
      ? lazy(() => formula.or(yes.isReached(), no.isReached()))
      : isReached;
    return { scope: { ...scope, variables, awaits }, isReached: isPassed };
  }

  #loop(
    { item, body, value }: Statement & { kind: "loop" },
    list: Lazy,
    before: State,
    steps: Step[],
  ): State {
    const fail = (what: string): never => {
      throw new Untranslatable(`src/${before.scope.file?.path}:${value.line}: can't translate ${what}`);
    };
    const items = item === undefined ? [list] : (list().items ?? fail("a loop over an unknown list"));
    const after = items.reduce(
      (state, each) => this.#runAll(body, withVariable(state, item ?? "", each), steps),
      before,
    );
    const breaks = statementsIn(body).some(({ kind }) => kind === "break");
    return breaks ? { ...after, isReached: () => fail("what follows a break") } : after;
  }
}

function isExit(statement: Statement | undefined): boolean {
  return statement?.kind === "return" || statement?.kind === "break";
}

function withVariable({ scope, isReached }: State, name: string, value: Lazy): State {
  return { scope: { ...scope, variables: new Map(scope.variables).set(name, value) }, isReached };
}

function spread(parts: readonly Expression[], values: readonly Lazy[]): Lazy[] {
  return values.flatMap((value, index) => {
    if (parts[index]?.kind !== "spread") return [value];
    const { items } = value();
    if (items === undefined) throw new Error("a list is needed");
    return items;
  });
}

/** The last one of that name wins. */
function fieldOf(
  { parts, names = [] }: Expression,
  values: readonly Lazy[],
  name: string,
): Value | undefined {
  for (let index = parts.length - 1; index >= 0; index--) {
    const value =
      parts[index]?.kind === "spread"
        ? values[index]?.().field?.(name)
        : names[index] === name
          ? values[index]?.()
          : undefined;
    if (value !== undefined) return value;
  }
  return undefined;
}
