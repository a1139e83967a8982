/** `holdfast/opentelemetry`. An acquire is a child of its caller's span; extensions and the release are children of the hold. */
import { context, metrics, SpanStatusCode, trace } from "@opentelemetry/api";
import type { Attributes, Meter, MeterProvider, Span, Tracer, TracerProvider } from "@opentelemetry/api";

import { wallMs } from "../clock/machine-time.ts";
import { type Observer, ORDINARY_CODES } from "../events.ts";
import { BUCKETS, measured, type Metric, nameOf, type Recorder } from "./metrics.ts";

/** Options of `openTelemetryObserver`. */
export interface OpenTelemetryOptions {
  /** Makes the spans. Default: the global provider. */
  readonly tracerProvider?: TracerProvider | undefined;
  /** Makes the metrics. Default: the global provider. */
  readonly meterProvider?: MeterProvider | undefined;
}

/**
 * An observer that records spans and metrics for one or more lockers.
 *
 * @example
 * import { createLocker } from "holdfast";
 * import { openTelemetryObserver } from "holdfast/opentelemetry";
 *
 * const locker = createLocker({ mode: "memory", observer: openTelemetryObserver() });
 * await locker.close();
 */
export function openTelemetryObserver({
  tracerProvider = trace.getTracerProvider(),
  meterProvider = metrics.getMeterProvider(),
}: OpenTelemetryOptions = {}): Observer {
  const meter = meterProvider.getMeter("holdfast");
  const measure = measured((name, metric) => recorderOf(name, metric, meter));
  const recordSpans = spanObserver(tracerProvider.getTracer("holdfast"));
  return (event) => {
    measure(event);
    recordSpans(event);
  };
}

/** Follows OpenTelemetry's naming: `node_votes_total` becomes `holdfast.node.votes`. */
function recorderOf(metric: string, { type, help: description }: Metric, meter: Meter): Recorder {
  const name = `holdfast.${metric.replace(/_(seconds|total)$/, "").replaceAll("_", ".")}`;
  const options = metric.endsWith("_seconds") ? { description, unit: "s" } : { description };
  if (type === "counter") {
    const counter = meter.createCounter(name, options);
    return (value, labels) => counter.add(value, labels);
  }
  const advice = { explicitBucketBoundaries: [...BUCKETS] };
  const instrument =
    type === "gauge" ? meter.createGauge(name, options) : meter.createHistogram(name, { ...options, advice });
  return (value, labels) => instrument.record(value, labels);
}

/** Bounds the open hold spans: a lost lease that is never released leaves one behind. */
const HOLDS_MAX = 100_000;

function spanObserver(tracer: Tracer): Observer {
  const holds = new Map<string, Span>();
  const endHold = (lease = ""): void => {
    holds.get(lease)?.end();
    holds.delete(lease);
  };
  return (event) => {
    const hold = "fence" in event && event.type !== "acquired" ? holds.get(nameOf(event)) : undefined;
    const recordEnded = (name: string, tookMs: number, attributes: Attributes, error?: string): void => {
      const parent = hold === undefined ? context.active() : trace.setSpan(context.active(), hold);
      const endTime = wallMs();
      const span = tracer.startSpan(name, { startTime: endTime - tookMs, attributes }, parent);
      if (error !== undefined) span.setStatus({ code: SpanStatusCode.ERROR, message: error });
      span.end(endTime);
    };
    switch (event.type) {
      case "acquired": {
        const { keys, holder, fence, attempts, waitedMs } = event;
        const attributes = { "holdfast.keys": [...keys], "holdfast.holder": holder, "holdfast.fence": fence };
        recordEnded("holdfast acquire", waitedMs, { ...attributes, "holdfast.attempts": attempts });
        if (holds.size >= HOLDS_MAX) endHold(holds.keys().next().value);
        return void holds.set(nameOf(event), tracer.startSpan("holdfast hold", { attributes }));
      }
      case "acquire-failed": {
        const { keys, attempts, code, waitedMs } = event;
        const details = { "holdfast.keys": [...keys], "holdfast.attempts": attempts, "holdfast.code": code };
        const error = ORDINARY_CODES.has(code) ? undefined : code;
        return recordEnded("holdfast acquire", waitedMs, details, error);
      }
      case "extended":
        return recordEnded("holdfast extend", event.durationMs, {});
      case "extension-failed":
        return recordEnded("holdfast extend", 0, { "holdfast.outcome": event.outcome }, event.outcome);
      case "lost":
        hold?.addEvent("lost", { "holdfast.cause": event.cause, "holdfast.margin_ms": event.marginMs });
        return void hold?.setStatus({ code: SpanStatusCode.ERROR, message: `lost: ${event.cause}` });
      case "released":
        recordEnded("holdfast release", event.durationMs, { "holdfast.outcome": event.outcome });
        hold?.setAttributes({ "holdfast.outcome": event.outcome, "holdfast.margin_ms": event.remainingMs });
        return endHold(nameOf(event));
      default:
    }
  };
}
