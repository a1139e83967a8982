/** Process warnings for what redlock's results and messages cannot express. Each comes once per process. */
import { type NodeReport, QuorumUnreachableError } from "../../errors.ts";
import { respelled } from "../../options/respelled.ts";
import { AWAITS_ADMISSION } from "../../quorum/reports.ts";
import { counted } from "../../support/text.ts";
import { topicsOf, warnOnce } from "../../support/warn-once.ts";
import { type RedlockClient, serverCountOf } from "./clients.ts";

const CODE = "HOLDFAST_REDLOCK";

export function warnOf(topic: string, message: string): void {
  warnOnce(CODE, `holdfast/redlock: ${message}`, topic);
}

/** Redlock ignores the locker's options unless they are inside the setting `holdfast`. */
export function withFacadeNames(message: string): string {
  return respelled(message.replace("a positive waitMs", "its last retry"), (option, value) =>
    value === undefined ? `holdfast.${option}` : `holdfast: { ${option}: ${value} }`,
  );
}

export function warnOfSharedServers(clients: readonly RedlockClient[]): void {
  const servers = serverCountOf(clients);
  if (servers === clients.length) return;
  warnOf(
    "shared",
    `${clients.length} clients lead to ${counted(servers, "server")}, so the failure of one server costs several votes. ` +
      "In production, give each client a server of its own, or give only one client",
  );
}

/** These servers reply, so redlock would have locked on them. Without a warning, the error would look like contention. */
export function warnOfRejectedServers(error: Error): void {
  if (!(error instanceof QuorumUnreachableError)) return;
  // Once for each reason, or a server that was slow at startup would silence the warning about one that evicts.
  const topics = error.nodes.filter(isRejected).map(({ reason }) => `rejected: ${reason}`);
  const topic = topics.find((each) => !topicsOf(CODE).has(each));
  if (topic !== undefined) warnOf(topic, withFacadeNames(error.message));
  for (const each of topics) topicsOf(CODE).add(each);
}

function isRejected({ reason }: NodeReport): boolean {
  return ["excluded", "quarantined", "clock", ...AWAITS_ADMISSION].includes(reason);
}
