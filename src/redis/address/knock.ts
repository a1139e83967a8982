/**
 * A refused probe must leave a trace on the server that it reached (M6). A failed login is a poor one, since any program with an old
 * password leaves the same. A knock is a connection without a login that asks for protocol version 0, which no other program does.
 * Trusted: the kernel relies on this file to try the address again for each mandate, and to say when it last led to this server, and
 * what it refused.
 */
import { connect } from "node:net";
import { connect as connectTls } from "node:tls";

import type { Cause } from "../../support/cause.ts";
import type { Refusal } from "../authority.ts";
import { commandText, Words } from "../../table/words.ts";
import type { Endpoint } from "../connection.ts";
import { replyTo } from "../session/diagnosis.ts";
import { isReply, troubleOf } from "../trouble.ts";
import { nameIn } from "./server-name.ts";

const KNOCK = commandText([new Words(["HELLO", "0"])]);

const REFUSALS: Partial<Record<Cause, Refusal>> = {
  "no-protocol": "knock",
  "wrong-password": "login",
  "needs-password": "login",
  "protected-mode": "connection",
  full: "connection",
};

/** The server counts nothing if this client rejects its certificate, GLIDE hides a full one behind a timeout, and a reset can overtake a reply. */
const UNCLEAR: readonly Cause[] = ["certificate", "hung-up", "session-ended", "dial-given-up"];

/** The knock of one probe. It runs beside the dial: one after the other, they would outlast a mandate at a round trip of 400 ms. */
export class Knock {
  readonly #isWanted: boolean;
  #isPossible = false;
  #answer: Promise<Cause> | undefined;

  constructor(isWanted: boolean) {
    this.#isWanted = isWanted;
  }

  /** Call once the dialler has shown a way to knock. */
  through(knock: () => Promise<Cause>): void {
    this.#isPossible = true;
    if (this.#isWanted) this.#answer ??= knock().catch(() => "other");
  }

  /** Which count shows the server behind the address, after the dial failed for `cause`. */
  async refusalAfter(cause: Cause): Promise<Refusal | undefined> {
    const ofDial = REFUSALS[cause];
    if (!this.#isPossible || (ofDial !== "login" && !UNCLEAR.includes(cause))) return ofDial;
    // The mandate then asks again, with a knock.
    if (this.#answer === undefined) return "knock";
    const answer = await this.#answer;
    // A server or proxy that replies with another error lacks the command.
    return REFUSALS[answer] ?? (isReply(answer) ? ofDial : undefined);
  }
}

/** Resolves to the cause in the reply. Over TLS, a full server hangs up without one. */
export async function knockAt(
  { host, port, isTls, socketOptions }: Endpoint,
  signal: AbortSignal,
): Promise<Cause> {
  // A dialler may report its endpoint after the probe has ended.
  signal.throwIfAborted();
  const route = { ...socketOptions, host, port, signal: undefined };
  // The server's certificate does not matter: no secret is sent, and only the count on the verified connection is believed.
  const socket = isTls
    ? connectTls({ servername: nameIn(host), ...route, rejectUnauthorized: false })
    : connect(route);
  let hasConnected = false;
  socket.unref().once("connect", () => (hasConnected = true));
  socket.on("error", () => {});
  signal.addEventListener("abort", () => socket.destroy(), { once: true });
  const reply = await replyTo(KNOCK, socket);
  if (reply !== "") return troubleOf(reply.slice(1)).cause;
  return isTls && hasConnected ? "full" : "hung-up";
}
