/**
 * redlock waits for a reply as long as the connection lasts, and locks on a server that was just flushed. A locker times out, and
 * has to admit a flushed server first. So the facade repeats such a call when the servers are back, without counting that as a retry.
 *
 * `locker.ready()` says when they are back. It can't say whether redlock would still be waiting: a locker drops a silent connection, and
 * then a slow server looks like one that is gone. Only the user's own clients show the difference.
 */
import { realPause } from "../../clock/machine-clocks.ts";
import { monotonicMs } from "../../clock/machine-time.ts";
import { ableToVote, canVote, type NodeReport, QuorumUnreachableError } from "../../errors.ts";
import type { HeldLock, ReleaseReport } from "../../quorum/contract.ts";
import { quorumOf } from "../../node/majority.ts";
import { AWAITS_ADMISSION } from "../../quorum/report.ts";
import { type RedlockClient, statusOf } from "./clients.ts";
import type { SharedLocker } from "./shared-locker.ts";

/** The time that a locker gets to reconnect to a responsive server and admit it. Longer delays the error if it can't. */
const RECOVERY_MS = 4_000;
/** Also the shortest pause before a call is repeated. */
const POLL_MS = 10;

/** A locker drops a connection that stays silent, so a hung server also shows as unreachable. */
const MAY_BE_SLOW: readonly NodeReport["reason"][] = ["timeout", "unreachable"];

export class Patience {
  readonly #clients: readonly RedlockClient[];
  readonly #shared: SharedLocker;
  readonly #waitsForSlowServers: boolean;
  #hasEnded = false;

  constructor(clients: readonly RedlockClient[], shared: SharedLocker, waitsForSlowServers: boolean) {
    this.#clients = clients;
    this.#shared = shared;
    this.#waitsForSlowServers = waitsForSlowServers;
  }

  /** Ends all waits. */
  end(): void {
    this.#hasEnded = true;
  }

  /** Repeats `call` for up to `withinMs`, while it fails only because servers are slow or await their admission. */
  async repeating<T>(withinMs: number, call: () => Promise<T>): Promise<T> {
    const deadline = monotonicMs() + Math.max(withinMs, RECOVERY_MS);
    for (;;) {
      try {
        return await call();
      } catch (error) {
        if (!this.#isTransient(error) || !(await this.#recovers(error, deadline))) throw error;
      }
    }
  }

  /** Waits for the confirmations of a release that timed out, which the locker keeps sending. */
  async confirmed(lock: HeldLock, timedOut: ReleaseReport, withinMs: number): Promise<ReleaseReport> {
    if (!this.#waitsForSlowServers || !(await this.#serversReply(monotonicMs() + withinMs))) return timedOut;
    const { length } = lock.nodes;
    const report = () => lock.report(-Infinity, true);
    const isConfirmed = () => length - report().uncertain.length >= quorumOf(length);
    await this.#until(isConfirmed, monotonicMs() + RECOVERY_MS);
    return isConfirmed() ? report() : timedOut;
  }

  #isTransient(error: unknown): error is QuorumUnreachableError {
    if (!(error instanceof QuorumUnreachableError)) return false;
    const isTransient = ({ reason }: NodeReport) =>
      AWAITS_ADMISSION.includes(reason) || (this.#waitsForSlowServers && MAY_BE_SLOW.includes(reason));
    const { nodes } = error;
    // A quorum voted, and rivals had its votes.
    if (ableToVote(nodes) >= quorumOf(nodes.length) && nodes.some(({ reason }) => reason === "held"))
      return false;
    const expected = nodes.filter((node) => isTransient(node) || canVote(node));
    return nodes.some(isTransient) && expected.length >= quorumOf(nodes.length);
  }

  async #recovers({ nodes }: QuorumUnreachableError, deadline: number): Promise<boolean> {
    await realPause(POLL_MS);
    if (monotonicMs() >= deadline) return false;
    const mayBeSlow = nodes.some(({ reason }) => MAY_BE_SLOW.includes(reason));
    if (mayBeSlow && !(await this.#serversReply(deadline))) return false;
    const locker = this.#shared.openLocker;
    if (locker === undefined) return false;
    return locker.ready({ timeoutMs: RECOVERY_MS }).then(
      () => true,
      () => false,
    );
  }

  /** Pings through the user's own clients, where redlock would be waiting. False once too few of them are connected. */
  async #serversReply(deadline: number): Promise<boolean> {
    const quorum = quorumOf(this.#clients.length);
    const pending = new Set(this.#clients.filter(isConnected));
    let replies = 0;
    for (const client of this.#clients) {
      // With `lazyConnect`, the client may never have connected. A ping would connect it.
      if (statusOf(client) === "wait") replies++;
      if (!pending.has(client)) continue;
      (client as Pingable).ping?.((error) => {
        pending.delete(client);
        if (!error) replies++;
      });
    }
    const isDecided = () => replies >= quorum || replies + [...pending].filter(isConnected).length < quorum;
    await this.#until(isDecided, deadline);
    return replies >= quorum;
  }

  async #until(isDone: () => boolean, deadline: number): Promise<void> {
    while (!isDone() && !this.#hasEnded && monotonicMs() < deadline) await realPause(POLL_MS);
  }
}

/** ioredis and node-redis 3 both take a callback. */
interface Pingable {
  ping?(callback: (error: unknown) => void): unknown;
}

/** `connect`: the socket is open, and the login awaits its reply. */
function isConnected(client: RedlockClient): boolean {
  const status = statusOf(client);
  return status === "ready" || status === "connect";
}
