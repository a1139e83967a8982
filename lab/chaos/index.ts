/** Chaos tests for locks: real servers are killed, stopped, emptied and partitioned, and a report shows the effect on the locks. */

// Running
export { runScenarios, type RunOptions } from "./run/run-scenarios.ts";
export { SCENARIOS } from "./scenarios/index.ts";
export { drawScenario } from "./definition/random.ts";

// Servers for your own tests
export { startNodes, type TestNode, type TestNodes, type TestNodesOptions } from "./test-nodes.ts";

// Reports
export { renderReport, type ReportAbout } from "./report/report.ts";
export { renderTable } from "./report/table.ts";
export { chaosCommand } from "./command/command.ts";
export type { CommandOutput } from "../usage.ts";

// Scenarios and results
export type * from "./definition/scenario.ts";
export type { HoldTerms, Worker, WorkerWorld } from "./client/worker.ts";
export type { ScenarioRecord } from "./results/record.ts";
export type * from "./results/result.ts";
export type {
  Condition,
  ScenarioEvent as HistoryEvent,
  ScenarioHistory as History,
} from "../history/history.ts";
export type { Property, Violation } from "../history/checkers.ts";
