/** A lease's signal, which reads the clock whenever it is asked. */
import { SavedContext } from "./callbacks.ts";

/** Runs when a signal's state is read. It may abort the signal, or return a reason with which it reads as aborted although no listener runs. */
export type SignalCheck = () => unknown;

const OWNER = Symbol("holdfast.abort");

type Checked = AbortSignal & { readonly [OWNER]: () => OwnAbort };

/** An `AbortController` whose listeners run in its creator's async context. */
export class OwnAbort extends SavedContext {
  /** Node's own flag, which it sets only once. */
  isAborted = false;
  readonly #controller = new AbortController();
  #check: SignalCheck | undefined;
  #reason: unknown;

  /** With `check`, the signal also answers rightly in a busy process, which runs no timer. It stays the platform's own object. */
  constructor(check: SignalCheck) {
    super("HOLDFAST_ABORT");
    this.#check = check;
    const signal = Object.defineProperty(this.signal, OWNER, { value: () => this });
    // `defineProperties` would take twice as long.
    for (const { name, property } of (checked ??= checkedOf(signal)))
      Object.defineProperty(signal, name, property);
  }

  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  /** The result of the check, until it has aborted. */
  check(): unknown {
    return this.#check?.();
  }

  get reason(): unknown {
    return this.check() ?? this.#reason;
  }

  abort(reason: unknown): void {
    this.#check = undefined;
    this.#reason ??= reason;
    this.runInAsyncScope(() => this.#controller.abort(reason));
  }
}

type Property = PropertyDescriptor & ThisType<Checked>;

/** Shared, so that all these signals have one shape. Workers allow no signal while a module loads. */
let checked: readonly { readonly name: PropertyKey; readonly property: Property }[] | undefined;

function reasonOf(this: Checked): unknown {
  return this[OWNER]().reason;
}

const PROPERTIES: Readonly<Record<string, Property>> = {
  aborted: {
    configurable: true,
    get() {
      return this[OWNER]().reason !== undefined;
    },
  },
  reason: { configurable: true, get: reasonOf },
  throwIfAborted: {
    configurable: true,
    writable: true,
    value(this: Checked) {
      if (this.aborted) throw this.reason;
    },
  },
};

/** Node's `AbortSignal.any` reads these fields instead, and would derive a live signal from a lease that has ended. */
const FIELDS: Readonly<Record<string, Property>> = {
  kReason: { get: reasonOf, set() {} },
  kAborted: {
    get() {
      return this[OWNER]().check() !== undefined || this[OWNER]().isAborted;
    },
    set(value: boolean) {
      this[OWNER]().isAborted = value;
    },
  },
};

function checkedOf(sample: AbortSignal): NonNullable<typeof checked> {
  const fields = Object.getOwnPropertySymbols(sample).flatMap((name) => {
    const property = FIELDS[name.description ?? ""];
    return property === undefined ? [] : [{ name, property }];
  });
  return [...Object.entries(PROPERTIES).map(([name, property]) => ({ name, property })), ...fields];
}
