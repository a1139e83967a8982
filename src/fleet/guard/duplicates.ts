/** What to tell the user of two names that have led to one server since the first contact. admission.ts gives it one vote (G2). */
import type { Instant } from "../../clock/clock.ts";
import { ConfigError } from "../../errors.ts";
import { hostIn } from "../../redis/address/name-lookups.ts";
import type { AdmissionContext } from "./admission.ts";
import type { NodeGuard } from "./node-guard.ts";

type Context = AdmissionContext & { readonly warn?: (code: string, message: string) => void };

const ADVICE = "a quorum needs independent servers";

export class Duplicates {
  readonly #context: Context;
  /** Until when a stale DNS record may explain each. */
  readonly #excusedUntil = new Map<NodeGuard, Instant>();

  constructor(context: Context) {
    this.#context = context;
  }

  note(node: NodeGuard, first: NodeGuard, detail: string): void {
    if (node.status.kind !== "connecting") return;
    const { clock, terms, warn } = this.#context;
    const mayPass = hostIn(node.name) !== hostIn(first.name);
    this.#excusedUntil.set(node, mayPass ? clock.coarseNow() + terms.addressMoveMs : -Infinity);
    if (mayPass)
      warn?.(
        "HOLDFAST_SAME_SERVER",
        `${node.name}: ${detail}. Unless a DNS record is stale, correct the list: ${ADVICE}`,
      );
  }

  /** A name may resolve wrongly for a moment. A running locker goes on with its other nodes then, and so does a new one. */
  error(): ConfigError | undefined {
    const { nodes, quorum, clock } = this.#context;
    for (const node of this.#excusedUntil.keys())
      if (node.status.kind !== "excluded") this.#excusedUntil.delete(node);
    const leavesQuorum = nodes.length - this.#excusedUntil.size >= quorum;
    for (const [{ name, status }, until] of this.#excusedUntil) {
      const isWrong = until === -Infinity || (!leavesQuorum && clock.coarseNow() >= until);
      if (isWrong && status.kind === "excluded")
        return new ConfigError(`nodes: ${name}: ${status.detail}; ${ADVICE}`);
    }
    return undefined;
  }
}
