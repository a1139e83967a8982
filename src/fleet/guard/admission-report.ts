/** The part of the restart guard that cannot admit a node: events, explanations and delays. */
import { ConfigError } from "../../errors.ts";
import type { Events } from "../../events.ts";
import { otherVersionDetail } from "../../node/marker-text.ts";
import { clockDetail } from "../../protocol/report.ts";
import type { GuardTerms } from "./admission-rules.ts";
import type { AdmissionContext, AdmissionListener } from "./admission.ts";
import type { NodeGuard } from "./node-guard.ts";
import { objection } from "./server-info.ts";

/** G4: how long a client that missed a node of a new fleet waits for another client to declare it. */
const DECLARING_MS = 3_000;

export interface AdmissionReport extends AdmissionListener {
  /** G2: the error for two addresses that have led to one server since the first contact. */
  misconfigured(): ConfigError | undefined;
}

/** What the servers' list records add. A cluster has none. */
interface OtherClients {
  readonly isUnlisted: boolean;
  whenAdmitterRuns(node: NodeGuard, report: () => void): void;
}

export function admissionReport(
  context: AdmissionContext,
  events: Events,
  settled: () => void,
  lists?: OtherClients,
): AdmissionReport {
  const { nodes, terms, nodeTime, clock } = context;
  const waitsUntil = terms.restartGuard === "first-use" ? clock.coarseNow() + DECLARING_MS : -Infinity;
  const own = guardWords(terms, nodes.length);
  const duplicates = new Set<NodeGuard>();
  const reportedOptions = new Map<string, string>();
  return {
    get options() {
      return lists?.isUnlisted === true ? "" : own;
    },
    settled,
    objection: (_, server) => objection(server, terms, nodes.length === 1),
    clockRead: ({ name, index }) =>
      events.emit(() => ({ type: "node-clock", node: name, skewMs: nodeTime.skewMs(index) ?? 0 })),
    waitsForOthers({ watch, server }) {
      const isBlank = server?.marker === undefined && watch.incarnation === undefined;
      return isBlank && clock.coarseNow() < waitsUntil && nodes.every(isBlankOrJustDeclared);
    },
    clockDisagrees(node) {
      const [{ status }, detail] = [node, disagreement(node, context)];
      if (status.kind === "unadmitted" && status.detail !== detail) node.become({ ...status, detail });
    },
    admitted(node, { options }) {
      const { name } = node;
      // Release 0.2.0 appends its lists of nodes.
      const [others = ""] = options.split(" lists=", 1);
      if (others === "" || others === own || reportedOptions.get(name) === others) return;
      reportedOptions.set(name, others);
      const report = () => events.emit(() => ({ type: "mixed-options", node: name, own, others }));
      if (lists === undefined) report();
      else lists.whenAdmitterRuns(node, report);
    },
    duplicate(node, first, runId) {
      if (node.status.kind === "connecting") duplicates.add(node);
      return `it is the same server as ${first.name} (run_id ${runId}), which has its vote under that name`;
    },
    refused(reply, tauUs) {
      if (reply.kind === "faulted") return `not admitted: ${reply.detail}`;
      if (reply.kind === "other-version") return `not admitted: ${otherVersionDetail(reply.version)}`;
      if (reply.kind === "other-incarnation")
        return "not admitted: the server was restarted, promoted or replaced while it was asked";
      return `not admitted: ${clockDetail((reply.nowUs - tauUs) / 1_000, terms.clockWindowMs)}`;
    },
    misconfigured() {
      for (const node of duplicates) {
        const { status } = node;
        if (status.kind === "excluded")
          return new ConfigError(`nodes: ${node.name}: ${status.detail}; a quorum needs independent servers`);
        duplicates.delete(node);
      }
      return undefined;
    },
  };
}

function isBlankOrJustDeclared({ status }: NodeGuard): boolean {
  const { marker, nodeUs = 0 } = status.server ?? {};
  if (marker === undefined) return true;
  return marker.declared === "first-use" && nodeUs - marker.sinceUs < DECLARING_MS * 1_000;
}

function disagreement(
  { index }: NodeGuard,
  { nodes, terms, quorum, nodeTime, clock }: AdmissionContext,
): string {
  const known = nodeTime.known(clock.now());
  const rule = `the clocks of ${quorum} nodes, its own among them, must agree within ${terms.clockWindowMs} ms`;
  if (known < quorum)
    return `not admitted yet: ${rule}, and only ${known} of ${nodes.length} ${known === 1 ? "is" : "are"} known`;
  const agreeing = nodeTime.agreeing(index, terms.clockWindowMs, clock.now());
  if (agreeing >= quorum) return `not admitted yet: ${rule}, and their replies are too slow to tell`;
  const skewMs = Math.round(nodeTime.skewMs(index) ?? 0);
  return `not admitted: ${rule}, and ${agreeing} of ${known} ${agreeing === 1 ? "does" : "do"} (its own is ${skewMs} ms from their median)`;
}

/** The options on which all clients of a node should agree, as stored in its marker. */
export function guardWords(terms: GuardTerms, nodes: number): string {
  const { restartGuard, clockWindowMs, quarantineTtlMs } = terms;
  return `restartGuard=${restartGuard} clockWindowMs=${clockWindowMs} quarantineTtlMs=${quarantineTtlMs} nodes=${nodes}`;
}
