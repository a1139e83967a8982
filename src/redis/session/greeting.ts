/**
 * The first queries on a new session. They are sent right behind the login, before the session is known to work, so they must
 * change nothing on the server. Their replies count only if the session then comes up with this greeting.
 * Trusted: the kernel relies on this file to give no older reading than was asked for.
 */
import type { Session } from "../connection.ts";
import type { Query, Reader } from "../reader.ts";
import { refusesEntry, troubleOf } from "../trouble.ts";

export class Greeting implements Reader {
  readonly #session: Session;
  readonly #replies = new Map<string, Promise<unknown>>();

  constructor(session: Session) {
    this.#session = session;
  }

  /** Lockers share a query. It is sent after all of them have asked, so each can time it by its own clock. */
  read<T>({ name, ask }: Query<T>): Promise<T> {
    const call = (command: string, ...args: (string | number)[]) =>
      this.#session.send([command, ...args.map(String)]);
    const reply = this.#replies.get(name) ?? Promise.resolve({ call }).then(ask);
    this.#replies.set(name, reply);
    return reply as Promise<T>;
  }

  /** Resolves when every query has its reply or its error. */
  async answered(): Promise<void> {
    await Promise.allSettled(this.#replies.values());
  }
}

/** SCRIPT EXISTS is in the documented ACL, and costs a twentieth of INFO. Throws if the login is refused. */
export async function isLoading(session: Session): Promise<boolean> {
  try {
    await session.send(["SCRIPT", "EXISTS", "0"]);
    return false;
  } catch (error) {
    const { cause } = troubleOf(error);
    if (refusesEntry(cause)) throw error;
    return cause === "loading";
  }
}
