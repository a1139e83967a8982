/**
 * P6 needs a refusal that the server counts. It counts none if this client rejects its certificate, GLIDE hides a full server behind a
 * timeout, and a reset can overtake the server's words. A connection of our own then asks for one, by a login that must fail.
 */
import { connect } from "node:net";
import { connect as connectTls } from "node:tls";

import type { Endpoint } from "../connection.ts";
import { replyTo } from "../session/diagnosis.ts";
import { refusesEntry, troubleOf } from "../trouble.ts";
import { commandOf } from "../../node/wire/commands.ts";
import { nameIn } from "./server-name.ts";

const FAILING_LOGIN = commandOf(["AUTH", "holdfast:probe", ""]);

/** Over TLS, a full server hangs up without a word. */
export async function refusesOwnLogin(
  { host, port, isTls }: Endpoint,
  signal: AbortSignal,
): Promise<boolean> {
  // The certificate does not matter: no secret is sent, and only the count on the verified connection is believed.
  const socket = isTls
    ? connectTls({ host, port, rejectUnauthorized: false, servername: nameIn(host) })
    : connect({ host, port });
  let hasConnected = false;
  socket.unref().once("connect", () => (hasConnected = true));
  socket.on("error", () => {});
  signal.addEventListener("abort", () => socket.destroy(), { once: true });
  const reply = await replyTo(FAILING_LOGIN, socket);
  return reply === "" ? isTls && hasConnected : refusesEntry(troubleOf(reply.slice(1)).cause);
}
