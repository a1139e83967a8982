/**
 * A login that shares its round trip with the first commands. Client libraries would wait for its replies before they send any other.
 * Trusted: the kernel relies on this file to send each command once and in order, to give it its own reply, and to report every
 * reconnect.
 */
import { ConnectionEndedError, type Session } from "../connection.ts";
import { troubleOf } from "../trouble.ts";

export interface Login {
  readonly username?: string | null | undefined;
  readonly password?: string | null | undefined;
  readonly db?: number | undefined;
  /** For CLIENT SETNAME. */
  readonly name?: string | null | undefined;
}

type Send = Session["send"];

/**
 * Sends the login now, and returns the `send` for all later commands. If the login fails, the session ends, and commands that were sent
 * behind it reject with its error: the server may have run them as another user, or in another database.
 */
export function sendLogin(send: Send, login: Login, ended: (reason: unknown) => void): Send {
  let isLoggedIn = false;
  // The first error explains the later ones.
  const loggedIn = Promise.allSettled(repliesTo(login, send)).then((replies) => {
    for (const reply of replies) if (reply.status === "rejected") throw reply.reason;
    isLoggedIn = true;
  });
  loggedIn.catch((error: unknown) => {
    // A connection that ended reports its end itself, with a better reason.
    if (!(error instanceof ConnectionEndedError)) ended(error);
  });
  return (args) => {
    const reply = send(args);
    if (isLoggedIn) return reply;
    reply.catch(() => {}); // Its error counts only after the login has succeeded.
    return loggedIn.then(() => reply);
  };
}

function repliesTo({ username, password, db, name }: Login, send: Send): Promise<unknown>[] {
  const replies: Promise<unknown>[] = [];
  if (username) replies.push(send(["AUTH", username, password ?? ""]).catch(unlessNeedless));
  else if (password) replies.push(send(["AUTH", password]).catch(unlessNeedless));
  if (db) replies.push(send(["SELECT", String(db)]));
  // Locks need no name.
  if (name) replies.push(send(["CLIENT", "SETNAME", name]).catch(() => {}));
  return replies;
}

/** A server that needs no password rejects one. So does Redis 5 with a user name: its NOAUTH to the next command then says what is missing. */
function unlessNeedless(error: unknown): void {
  const { cause } = troubleOf(error);
  if (cause !== "needless-password" && cause !== "no-usernames") throw error;
}
