/** Builds a formula in SMT-LIB over real numbers, and the values that programs compute with. */

/** A constant, or the name of an unknown or of a part of the formula. */
export type Term = string | number | boolean;

export interface Value {
  /** False for undefined, nil, false and NaN. A Boolean has nothing else. */
  readonly isSet: Term;
  readonly number?: Term;
  readonly field?: (name: string) => Value | undefined;
  readonly items?: readonly Lazy[];
  readonly call?: (values: readonly Lazy[]) => Value;
}

/** Only what a proof depends on is translated. */
export type Lazy<T = Value> = () => T;

export const UNSET: Value = { isSet: false };

export function lazy<T>(make: () => T): Lazy<T> {
  let made: { value: T } | undefined;
  return () => (made ??= { value: make() }).value;
}

export function numberValue(number: Term): Value {
  return { isSet: true, number };
}

/** A single value is a list of one, as a function's results are in Lua. */
export function itemAt(value: Value, index: number): Value {
  if (value.items === undefined) return index === 0 ? value : UNSET;
  return value.items[index]?.() ?? UNSET;
}

const FOLDED: Readonly<Record<string, (a: number, b: number) => Term>> = {
  "=": (a, b) => a === b,
  "<": (a, b) => a < b,
  "<=": (a, b) => a <= b,
  ">": (a, b) => a > b,
  ">=": (a, b) => a >= b,
};

export class Formula {
  /** By name. */
  readonly unknowns = new Map<string, "Real" | "Bool">();
  isLinear = true;
  readonly #constants = new Set<Term>();
  readonly #lines: string[] = [];
  readonly #names = new Map<string, string>();
  readonly #strings: string[] = [];
  #hasInfinity = false;

  get text(): string {
    return this.#lines.join("\n");
  }

  assert(term: Term): void {
    this.#lines.push(`(assert ${textOf(term)})`);
  }

  unknown(name: string, sort: "Real" | "Bool"): string {
    if (!this.unknowns.has(name)) this.#lines.push(`(declare-const |${name}| ${sort})`);
    this.unknowns.set(name, sort);
    return `|${name}|`;
  }

  /** Beyond anything that is computed from the unknowns, which `limitUnknowns` then keeps within 30,000 years. */
  infinity(): Value {
    this.#hasInfinity = true;
    return numberValue(1e30);
  }

  /** Call it last. */
  limitUnknowns(): void {
    if (!this.#hasInfinity) return;
    for (const [name, sort] of this.unknowns)
      if (sort === "Real" && !name.includes(" "))
        this.assert(this.#named("Bool", "<=", [-1e15, `|${name}|`, 1e15]));
  }

  /** A text that is no number gets one that equals no other text's. */
  string(text: string): Value {
    if (/^\d+$/.test(text)) return numberValue(Number(text));
    if (!this.#strings.includes(text)) this.#strings.push(text);
    return numberValue(-1 - this.#strings.indexOf(text));
  }

  /** Constants aren't folded, since floating point would round them. */
  arithmetic(operator: string, ...terms: Term[]): Term {
    const [isLeftOpen, isRightOpen] = terms.map((term) => !this.#isConstant(term));
    if (isRightOpen === true && (operator === "/" || (operator === "*" && isLeftOpen === true)))
      this.isLinear = false;
    return this.#named("Real", operator, terms);
  }

  compare(operator: string, a: Term, b: Term): Term {
    const fold = FOLDED[operator];
    if (typeof a === "number" && typeof b === "number" && fold !== undefined) return fold(a, b);
    return this.#named("Bool", operator, [a, b]);
  }

  /** Any number between `term + from` and `term + from + 1`. That includes the true result, and needs no integers. */
  rounded(direction: "floor" | "ceil", term: Term): Term {
    const name = `${direction} ${textOf(term).replaceAll("|", "")}`;
    const isNew = !this.unknowns.has(name);
    const result = this.unknown(name, "Real");
    const [low, high] = direction === "floor" ? [result, term] : [term, result];
    if (isNew)
      this.assert(
        this.and(this.compare("<=", low, high), this.compare("<", high, this.arithmetic("+", low, 1))),
      );
    return result;
  }

  not(term: Term): Term {
    return typeof term === "boolean" ? !term : this.#named("Bool", "not", [term]);
  }

  and(a: Term, b: Term): Term {
    return this.either("Bool", a, b, false);
  }

  or(a: Term, b: Term): Term {
    return this.either("Bool", a, true, b);
  }

  either(sort: "Real" | "Bool", condition: Term, yes: Term, no: Term): Term {
    if (typeof condition === "boolean") return condition ? yes : no;
    return yes === no ? yes : this.#named(sort, "ite", [condition, yes, no]);
  }

  /** Translates only the branches that can be taken. */
  choose(condition: Term, yes: Lazy, no: Lazy): Value {
    if (typeof condition === "boolean") return condition ? yes() : no();
    const [a, b] = [yes(), no()];
    const length = Math.max(a.items?.length ?? 0, b.items?.length ?? 0);
    const item = (index: number) =>
      lazy(() =>
        this.choose(
          condition,
          () => itemAt(a, index),
          () => itemAt(b, index),
        ),
      );
    const field = (name: string) => {
      const [ofA, ofB] = [a.field?.(name), b.field?.(name)];
      return (
        (ofA ?? ofB) &&
        this.choose(
          condition,
          () => ofA ?? UNSET,
          () => ofB ?? UNSET,
        )
      );
    };
    const [numberA = b.number, numberB = a.number] = [a.number, b.number];
    return {
      isSet: this.either("Bool", condition, a.isSet, b.isSet),
      ...(numberA !== undefined &&
        numberB !== undefined && { number: this.either("Real", condition, numberA, numberB) }),
      ...((a.field ?? b.field) && { field }),
      ...(length > 0 && { items: Array.from({ length }, (_, index) => item(index)) }),
    };
  }

  #isConstant(term: Term): boolean {
    return typeof term !== "string" || this.#constants.has(term);
  }

  #named(sort: string, operator: string, terms: readonly Term[]): string {
    const text = `(${operator} ${terms.map(textOf).join(" ")})`;
    const known = this.#names.get(text);
    if (known !== undefined) return known;
    const name = `t${this.#names.size}`;
    this.#names.set(text, name);
    if (terms.every((term) => this.#isConstant(term))) this.#constants.add(name);
    this.#lines.push(`(define-fun ${name} () ${sort} ${text})`);
    return name;
  }
}

function textOf(term: Term): string {
  if (typeof term !== "number") return String(term);
  if (term < 0) return `(- ${textOf(-term)})`;
  return Number.isInteger(term) ? `${BigInt(term)}.0` : String(term);
}
