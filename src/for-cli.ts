/**
 * All that the command line needs beyond the public entries. It is not published. The operations take a locker's options, and return
 * plain data in the manual's terms, so that cli/ knows no stored key, script or rule of admission.
 * `scanFleet`, `FleetWatch`, `diagnoseFleet`, `StopCheck` and `planInit` need servers: give them no options of memory mode.
 */

// Options and lockers
export { loadOptions, type Terms, termsOf } from "./operator/options.ts";
export { openLocker } from "./operator/open-locker.ts";

// list, release, top, serve, inspect
export { scanFleet } from "./operator/fleet-reader.ts";
export { FleetWatch } from "./operator/fleet-watch.ts";
export { keyDetails } from "./operator/key-details.ts";
export { holderParts } from "./operator/holder.ts";
export type { FleetView, NodeView, SeenLock } from "./operator/fleet-view.ts";
export type { LastHolder } from "./operator/last-holder.ts";
export type { LockOnNode, LockView, Waiter } from "./recipes/lock-view.ts";

// doctor, ok-to-stop, init
export { diagnoseFleet, type ShardDiagnosis } from "./operator/doctor/diagnosis.ts";
export type { Finding, Verdict } from "./operator/doctor/finding.ts";
export { type StopAnswer, StopCheck, type StopQuestion } from "./operator/stop-check.ts";
export {
  initFleet,
  type InitOutcome,
  type InitPlan,
  type InitRisks,
  type InitTerms,
  planInit,
} from "./operator/init.ts";

// run, lead
export { acquireForJob, type JobLock } from "./operator/job-lock.ts";
export { elapsedClock } from "./operator/elapsed-clock.ts";
export type { Instant, Timer } from "./clock/clock.ts";
export { StopRequests } from "./locker/stop-requests.ts";

// Text and variables, treated as the library treats them
export { formatDuration } from "./operator/duration.ts";
export { counted, messageOf, printable, printableJson, shown, shownName } from "./support/text.ts";
export { variable, type Variables } from "./support/variables.ts";
