/**
 * How the restart guard reads a server. Types only.
 * Kernel: mutual exclusion and growing fences (S1, S2) depend on this file, which says how old a reply may be (spec/audit.md).
 */

/** A reading that runs no script. */
export interface Query<T> {
  readonly name: string;
  readonly ask: (connection: {
    call(command: string, ...args: (string | number)[]): Promise<unknown>;
  }) => Promise<T>;
}

/** A connection, or the greeting of a session that is not up yet. */
export interface Reader {
  /** Lockers share a query by its name. Without `maxAgeMs`, it is sent after this call. */
  read<T>(query: Query<T>, maxAgeMs?: number): Promise<T>;
}
