/**
 * P6: a refused probe must leave a trace on the server that it reached. A failed login is a poor one, since any program with an old
 * password leaves the same. A knock is a connection without a login that asks for protocol version 0, which no other program does.
 */
import { connect } from "node:net";
import { connect as connectTls } from "node:tls";

import type { Cause } from "../../cause.ts";
import type { Refusal } from "../../mandate/authority.ts";
import { commandOf } from "../../node/wire/commands.ts";
import type { Endpoint } from "../connection.ts";
import { replyTo } from "../session/diagnosis.ts";
import { isReply, troubleOf } from "../trouble.ts";
import { nameIn } from "./server-name.ts";

const KNOCK = commandOf(["HELLO", "0"]);

const REFUSALS: Partial<Record<Cause, Refusal>> = {
  "no-protocol": "knock",
  "wrong-password": "login",
  "needs-password": "login",
  "protected-mode": "connection",
  full: "connection",
};

/** The server counts nothing if this client rejects its certificate, GLIDE hides a full one behind a timeout, and a reset can overtake a reply. */
const UNCLEAR: readonly Cause[] = ["certificate", "hung-up", "session-ended", "dial-given-up"];

/** What the server behind the address has counted, after a dial failed for `cause`. `knock`: undefined if the client can't make one. */
export async function refusalAfter(
  cause: Cause,
  knock: (() => Promise<Cause>) | undefined,
): Promise<Refusal | undefined> {
  const ofDial = REFUSALS[cause];
  if (knock === undefined || (ofDial !== "login" && !UNCLEAR.includes(cause))) return ofDial;
  const answer = await knock();
  // The server is full, or demands a client certificate that only the client library has.
  if (answer === "no-handshake") return ofDial ?? "connection";
  return isReply(answer) ? (REFUSALS[answer] ?? ofDial) : undefined;
}

/** Resolves to the cause in the reply, or `no-handshake` if a TLS server hangs up without one. */
export async function knockAt(
  { host, port, isTls, socketOptions }: Endpoint,
  signal: AbortSignal,
): Promise<Cause> {
  const route = { ...socketOptions, host, port };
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
  return isTls && hasConnected ? "no-handshake" : "hung-up";
}
