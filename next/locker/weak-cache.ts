/** Objects by name, dropped once nothing else references them. */
export class WeakCache<T extends object> {
  readonly #byName = new Map<string, WeakRef<T>>();
  readonly #forgotten = new FinalizationRegistry<string>((name) => {
    if (this.#byName.get(name)?.deref() === undefined) this.#byName.delete(name);
  });

  get(name: string, make: () => T): T {
    const known = this.#byName.get(name)?.deref();
    if (known !== undefined) return known;
    const made = make();
    this.#byName.set(name, new WeakRef(made));
    this.#forgotten.register(made, name);
    return made;
  }

  all(): readonly T[] {
    return [...this.#byName.values()].flatMap((reference) => reference.deref() ?? []);
  }
}
