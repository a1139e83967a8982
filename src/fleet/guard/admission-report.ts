/** The part of the restart guard that cannot admit a node: events and explanations. */
import type { ConfigError } from "../../errors.ts";
import type { Events } from "../../events.ts";
import type { RestartGuard, SafetyValues } from "../../node/configuration.ts";
import { otherVersionDetail } from "../../node/marker-text.ts";
import { clockDetail } from "../../quorum/report.ts";
import type { AdmissionContext, AdmissionListener } from "./admission.ts";
import { Duplicates } from "./duplicates.ts";
import type { NodeGuard } from "./node-guard.ts";
import { objection } from "./server-info.ts";

export interface AdmissionReport extends AdmissionListener {
  /** The error for two addresses that have led to one server since the first contact (G2). */
  misconfigured(): ConfigError | undefined;
}

/** What the servers' list records add. A cluster has none. */
interface OtherClients {
  readonly isUnlisted: boolean;
  mayAdmitterRun(node: NodeGuard): boolean;
}

export function admissionReport(
  context: AdmissionContext & { readonly warn?: (code: string, message: string) => void },
  events: Events,
  settled: () => void,
  lists?: OtherClients,
): AdmissionReport {
  const { nodes, terms, nodeTime } = context;
  const own = guardWords(terms, nodes.length);
  const duplicates = new Duplicates(context);
  const reportedOptions = new Map<string, string>();
  return {
    get options() {
      return lists?.isUnlisted === true ? "" : own;
    },
    settled,
    objection: (_, server) => objection(server, terms, nodes.length === 1),
    clockRead: ({ name, index }) =>
      events.emit(() => ({ type: "node-clock", node: name, skewMs: nodeTime.skewMs(index) ?? 0 })),
    clockDisagrees(node) {
      const [{ status }, detail] = [node, disagreement(node, context)];
      if (status.kind === "unadmitted" && status.detail !== detail) node.become({ ...status, detail });
    },
    admitted(node, { options }) {
      const { name } = node;
      // A stored marker may have lists of nodes after its options, or the sign of its seal.
      const [others = ""] = options.split(" lists=", 1);
      if (others === "" || others === own || reportedOptions.get(name) === others) return;
      if (lists?.mayAdmitterRun(node) === false) return;
      reportedOptions.set(name, others);
      events.emit(() => ({ type: "mixed-options", node: name, own, others }));
    },
    duplicate(node, first, runId) {
      const detail = `it is the same server as ${first.name} (run_id ${runId}), which has its vote under that name`;
      duplicates.note(node, first, detail);
      return detail;
    },
    refused(reply, tauUs, tookMs) {
      if (reply.kind === "faulted") return `not admitted: ${reply.detail}`;
      if (reply.kind === "other-version") return `not admitted: ${otherVersionDetail(reply.version)}`;
      if (reply.kind === "other-incarnation")
        return "not admitted: the server was restarted, promoted or replaced while it was asked";
      return `not admitted: ${clockDetail((reply.nowUs - tauUs) / 1_000, terms.clockWindowMs, tookMs)}`;
    },
    misconfigured: () => duplicates.error(),
  };
}

function disagreement(
  { index }: NodeGuard,
  { nodes, terms, quorum, nodeTime, clock }: AdmissionContext,
): string {
  const now = clock.now(); // Once: after a pause, a node that was known would seem to disagree.
  const known = nodeTime.known(now);
  const rule = `the clocks of ${quorum} nodes, its own among them, must agree within ${terms.clockWindowMs} ms`;
  if (known < quorum)
    return `not admitted yet: ${rule}, and only ${known} of ${nodes.length} ${known === 1 ? "is" : "are"} known`;
  const agreeing = nodeTime.agreeing(index, terms.clockWindowMs, now);
  if (agreeing >= quorum)
    return `not admitted yet: ${rule}, and their replies are too slow to tell, or this process reads them too late`;
  const skewMs = Math.round(nodeTime.skewMs(index) ?? 0);
  return `not admitted: ${rule}, and ${agreeing} of ${known} ${agreeing === 1 ? "does" : "do"} (its own is ${skewMs} ms from their median)`;
}

/** The options on which all clients of a node should agree, as stored in its marker. */
export function guardWords(
  terms: Pick<SafetyValues, "clockWindowMs" | "quarantineTtlMs"> & { readonly restartGuard: RestartGuard },
  nodes: number,
): string {
  const { restartGuard, clockWindowMs, quarantineTtlMs } = terms;
  return `restartGuard=${restartGuard} clockWindowMs=${clockWindowMs} quarantineTtlMs=${quarantineTtlMs} nodes=${nodes}`;
}
