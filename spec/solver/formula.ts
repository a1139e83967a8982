/** Builds a formula in SMT-LIB over real numbers. */

/** A constant, or the name of an unknown or of a part of the formula. */
export type Term = string | number | boolean;

export type Sort = "Real" | "Bool";

const FOLDED: Readonly<Record<string, (a: number, b: number) => Term>> = {
  "=": (a, b) => a === b,
  "<": (a, b) => a < b,
  "<=": (a, b) => a <= b,
  ">": (a, b) => a > b,
  ">=": (a, b) => a >= b,
};

export class Formula {
  /** By name. */
  readonly unknowns = new Map<string, Sort>();
  isLinear = true;
  readonly #constants = new Set<Term>();
  readonly #lines: string[] = [];
  readonly #names = new Map<string, string>();

  get text(): string {
    return this.#lines.join("\n");
  }

  assert(term: Term): void {
    this.#lines.push(`(assert ${textOf(term)})`);
  }

  unknown(name: string, sort: Sort): string {
    if (!this.unknowns.has(name)) this.#lines.push(`(declare-const |${name}| ${sort})`);
    this.unknowns.set(name, sort);
    return `|${name}|`;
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

  either(sort: Sort, condition: Term, yes: Term, no: Term): Term {
    if (typeof condition === "boolean") return condition ? yes : no;
    return yes === no ? yes : this.#named(sort, "ite", [condition, yes, no]);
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
