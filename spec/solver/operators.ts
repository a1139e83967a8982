/** What operators and built-in functions mean. */
import { type Formula, type Lazy, lazy, numberValue, type Term, UNSET, type Value } from "./formula.ts";

export const COMPARISONS = new Set(["<", "<=", ">", ">=", "==", "===", "!=", "!=="]);

export function numberOf({ number }: Value): Term {
  if (number === undefined) throw new Error("a number is needed");
  return number;
}

/** In JavaScript, 0 is false. */
export function isTrue(formula: Formula, { isSet, number }: Value, isLua: boolean): Term {
  return isLua || number === undefined
    ? isSet
    : formula.and(isSet, formula.not(formula.compare("=", number, 0)));
}

export function operate(
  formula: Formula,
  operator: string,
  operands: readonly Lazy[],
  isLua: boolean,
): Value {
  const [left = () => UNSET, right = left, third = left] = operands;
  const isLeft = () => isTrue(formula, left(), isLua);
  if (COMPARISONS.has(operator)) return { isSet: compare(formula, operator, left(), right()) };
  switch (operator) {
    case "await":
      return left();
    case "..":
      return { isSet: true };
    case "!":
    case "not":
      return { isSet: formula.not(isLeft()) };
    case "&&":
    case "and":
      return formula.choose(isLeft(), right, () => (isLua ? UNSET : left()));
    case "||":
    case "or":
      return formula.choose(isLeft(), left, right);
    case "??":
      return formula.choose(left().isSet, left, () => fallback(right()));
    case "?":
      return formula.choose(isLeft(), right, third);
    case "+":
    case "-":
    case "*":
    case "/":
      return numberValue(formula.arithmetic(operator, ...operands.map((operand) => numberOf(operand()))));
    case "%":
      return numberValue(remainder(formula, numberOf(left()), numberOf(right())));
    default:
      throw new Error(`the operator ${operator} is unknown`);
  }
}

/** A formula can't tell false from undefined. */
function fallback(value: Value): Value {
  if (isBoolean(value) && value.isSet !== false) throw new Error("a default of true would replace false too");
  return value;
}

/** Of positive numbers. */
function remainder(formula: Formula, a: Term, b: Term): Term {
  if (typeof a === "number" && typeof b === "number") return a % b;
  const whole = formula.rounded("floor", formula.arithmetic("/", a, b));
  return formula.arithmetic("-", a, formula.arithmetic("*", whole, b));
}

function compare(formula: Formula, operator: string, a: Value, b: Value): Term {
  if (operator.startsWith("!")) return formula.not(compare(formula, "==", a, b));
  const areSet = formula.and(a.isSet, b.isSet);
  if (!operator.startsWith("="))
    return areSet !== false && formula.and(areSet, formula.compare(operator, numberOf(a), numberOf(b)));
  const areUnset = formula.and(formula.not(a.isSet), formula.not(b.isSet));
  if (areSet === false) return areUnset;
  if (isBoolean(a) && isBoolean(b)) return formula.or(areUnset, areSet);
  return formula.or(areUnset, formula.and(areSet, formula.compare("=", numberOf(a), numberOf(b))));
}

function isBoolean({ number, field, items, call }: Value): boolean {
  return (number ?? field ?? items ?? call) === undefined;
}

/** By the callee's text. */
export function builtIn(formula: Formula, name: string): Value | undefined {
  const extreme = (operator: string) => (values: readonly Lazy[]) =>
    numberValue(
      values
        .map((value) => numberOf(value()))
        .reduce((a, b) => formula.either("Real", formula.compare(operator, a, b), a, b)),
    );
  const unary = (apply: (term: Term) => Term) => (values: readonly Lazy[]) =>
    numberValue(apply(numberOf(values[0]?.() ?? UNSET)));
  // Lua keeps numbers as text, and the formula doesn't.
  const same = (values: readonly Lazy[]) => values.at(-1)?.() ?? UNSET;
  const call = new Map([
    ["Math.max", extreme(">")],
    ["Math.min", extreme("<")],
    ["Math.floor", unary((term) => formula.rounded("floor", term))],
    ["Math.ceil", unary((term) => formula.rounded("ceil", term))],
    [
      "Math.abs",
      unary((term) =>
        formula.either("Real", formula.compare("<", term, 0), formula.arithmetic("-", term), term),
      ),
    ],
    ...["tonumber", "integer_text", "string.format"].map((each) => [each, same] as const),
  ]).get(name.replace(/^math\./, "Math.").replace(/^\w+\.(?=integer_text$)/, ""));
  return call && { isSet: true, call };
}

/** `filter` gives only its `length`. */
export function memberOfList(formula: Formula, items: readonly Lazy[], name: string): Value | undefined {
  const mapped = ([callback]: readonly Lazy[]) =>
    items.map((item, index) => lazy(() => callOf(callback?.() ?? UNSET, [item, () => numberValue(index)])));
  const count = (values: readonly Lazy[]) =>
    numberValue(
      formula.arithmetic(
        "+",
        0,
        ...mapped(values).map((each) => formula.either("Real", isTrue(formula, each(), false), 1, 0)),
      ),
    );
  if (name === "length") return numberValue(items.length);
  if (name === "map") return { isSet: true, call: (values) => ({ isSet: true, items: mapped(values) }) };
  if (name === "some")
    return { isSet: true, call: (values) => ({ isSet: formula.compare(">", numberOf(count(values)), 0) }) };
  if (name !== "filter") return undefined;
  return {
    isSet: true,
    call: (values) => ({ isSet: true, field: (key) => (key === "length" ? count(values) : undefined) }),
  };
}

export function callOf({ call }: Value, values: readonly Lazy[]): Value {
  if (call === undefined) throw new Error("a function is needed");
  return call(values);
}
