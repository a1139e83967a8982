/** Chaos tests for locks: real servers are killed, stopped, emptied and partitioned, and a report shows the effect on the locks. */

// Running
export { runScenarios, type RunOptions } from "./run/run-scenarios.ts";
export { renderTable } from "./report/table.ts";

// Servers for your own tests
export { startNodes, type TestNode, type TestNodes, type TestNodesOptions } from "./test-nodes.ts";

// Scenarios and results
export type * from "./definition/scenario.ts";
export type { HoldTerms, Worker, WorkerWorld } from "./client/worker.ts";
export type {
  Evidence,
  Figures,
  FinishedScenario,
  LockFailure,
  Measurements,
  Moment,
  OutputLine,
  ScenarioResult,
  UnjudgedScenario,
  UnrunScenario,
  UsedSettings,
} from "./results/result.ts";
export type { Condition, History, HistoryEvent } from "../history/history.ts";
export type { Property, Violation } from "../history/checkers.ts";
