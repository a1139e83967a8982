/**
 * How the restart guard reads a server. Types only.
 * Kernel: one holder and rising fences depend on this file, which says how old a reply may be.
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
  /** Lockers share a query by its name. It is sent after this call. */
  read<T>(query: Query<T>): Promise<T>;
}
