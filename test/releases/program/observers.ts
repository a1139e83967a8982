/** The metric names, labels, span names and log lines that dashboards and alerts depend on. */
import type { Meter, MeterProvider, Tracer, TracerProvider } from "@opentelemetry/api";
import { Registry } from "prom-client";

import type { HoldfastEvent, NodeReport } from "../../../src/index.ts";
import type { Build } from "./builds.ts";
import type { Said } from "./differences.ts";

const HELD: NodeReport = {
  node: "10.0.0.1:6379",
  verdict: "refused",
  reason: "held",
  detail: "held by stranger",
  latencyMs: 2,
  holder: "stranger#7.x",
  remainingMs: 900,
};
const LEASE = { keys: ["job"], fence: 7 };
const ACQUIRED = { type: "acquired", ...LEASE, holder: "me#7.x", attempts: 2 } as const;

/** One of each type. */
const EVENTS: readonly HoldfastEvent[] = [
  { ...ACQUIRED, waitedMs: 30, remainingMs: 9_000, nodes: [{ ...HELD, verdict: "granted" }] },
  {
    type: "acquire-failed",
    keys: ["job"],
    code: "ACQUIRE_TIMEOUT",
    attempts: 3,
    waitedMs: 40,
    nodes: [HELD],
  },
  { type: "wanted", ...LEASE, waiters: 1 },
  { type: "extended", ...LEASE, durationMs: 3, remainingMs: 9_000 },
  { type: "extension-failed", ...LEASE, outcome: "unknown", remainingMs: 800, nodes: [HELD] },
  { type: "lost", ...LEASE, cause: "expired", marginMs: 50 },
  { type: "released", ...LEASE, outcome: "expired", heldMs: 700, durationMs: 2, remainingMs: 0 },
  { type: "node", node: HELD.node, state: "quarantined", detail: "for 10 s" },
  { type: "node-clock", node: HELD.node, skewMs: 12 },
  { type: "mixed-options", node: HELD.node, own: "strict", others: "trust" },
  { type: "clock-jump", jumpMs: 5_000 },
  { type: "clock-rate", rate: 1.05 },
  { type: "clock-dropped", clock: "boot", detail: "it went backwards" },
];

export async function observers(build: Build): Promise<Said> {
  const register = new Registry();
  const counted = build["observe/prometheus"].prometheusObserver({ register });
  const traced: Record<string, unknown> = {};
  const span = build["observe/opentelemetry"].openTelemetryObserver(openTelemetry(traced));
  const lines: Record<string, string> = {};
  const write = (line: string, { type }: HoldfastEvent) => void (lines[`log line of ${type}`] = line);
  const log = build.index.logObserver({ write, all: true });
  const shown: Record<string, boolean> = {};
  const notable = build.index.logObserver({ write: (_, { type }) => void (shown[type] = true) });
  for (const event of EVENTS) for (const hear of [counted, span, log, notable]) hear(event);
  const samples = (await register.metrics())
    .split("\n")
    .filter((line) => line !== "" && !line.startsWith("#"));
  return {
    "Prometheus metric": Object.fromEntries(samples.map((line) => line.split(/ (?=\S+$)/))),
    OpenTelemetry: traced,
    ...lines,
    "logObserver shows": shown,
    CHANNEL_NAME: build.index.CHANNEL_NAME,
  };
}

/** Records each instrument and span by name. */
function openTelemetry(notes: Record<string, unknown>): {
  meterProvider: MeterProvider;
  tracerProvider: TracerProvider;
} {
  const instrument = (kind: string) => (name: string, options: object) => {
    notes[`${kind} ${name}`] = { ...options, description: undefined };
    const note = (_: number, labels: object) => void (notes[`labels of ${name}`] = Object.keys(labels ?? {}));
    return { add: note, record: note };
  };
  const meter = {
    createCounter: instrument("counter"),
    createGauge: instrument("gauge"),
    createHistogram: instrument("histogram"),
  };
  const startSpan = (name: string, { attributes = {} }: { attributes?: object } = {}) => {
    notes[`span ${name}`] = Object.keys(attributes);
    const set = (more: object) => void (notes[`later attributes of span ${name}`] = Object.keys(more));
    return { end: () => {}, setStatus: () => {}, addEvent: set, setAttributes: set };
  };
  return {
    meterProvider: { getMeter: () => meter as unknown as Meter },
    tracerProvider: { getTracer: () => ({ startSpan }) as unknown as Tracer },
  };
}
