/**
 * Since when `first-use` clients have waited for the last servers (G4). A new server stores that time, so the wait outlasts the process
 * that began it. The key has no expiry, since jobs may be months apart.
 */
import { MARKER_KEY } from "../../node/key-names.ts";
import { textOf } from "../../node/marker-text.ts";
import type { NodeGuard } from "./node-guard.ts";

/** No lock may have a name that begins like this (reserved-names.ts). */
const WAIT_KEY = `${MARKER_KEY}:{first-use}`;

export class StoredWait {
  /** Until the server has said whether an earlier client began the wait. */
  isUnderWay = true;
  readonly #node: NodeGuard;
  readonly #mayWrite: boolean;
  /** By the node's clock. It stays this client's own start if the server refuses the key. */
  #beganUs: number;

  constructor(node: NodeGuard, nowUs: number, mayWrite: boolean) {
    this.#node = node;
    this.#mayWrite = mayWrite;
    this.#beganUs = nowUs;
    if (mayWrite) void this.#call("SET", nowUs, "NX");
    void this.#read();
  }

  /** At the node's last reading. A start in the future counts too, or a clock that was set back would prolong the wait by as much. */
  get lastedMs(): number {
    return Math.abs((this.#node.server?.nodeUs ?? this.#beganUs) - this.#beganUs) / 1_000;
  }

  delete(): void {
    if (this.#mayWrite) void this.#call("DEL");
  }

  async #read(): Promise<void> {
    const reply = await this.#call("MGET");
    const text = textOf(Array.isArray(reply) ? reply[0] : undefined);
    if (/^\d+$/.test(text)) this.#beganUs = Number(text);
    this.isUnderWay = false;
    this.#node.host.changed();
  }

  #call(command: string, ...args: (string | number)[]): Promise<unknown> {
    return this.#node.connection.call(command, WAIT_KEY, ...args).catch(() => undefined);
  }
}
