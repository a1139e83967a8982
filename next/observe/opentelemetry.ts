/** `holdfast/opentelemetry`. An acquire is a child of its caller's span; extensions and the release are children of the hold. */
import { context, metrics, SpanStatusCode, trace } from "@opentelemetry/api";
import type { Attributes, MeterProvider, Span, Tracer, TracerProvider } from "@opentelemetry/api";

import { warnOfUnknownOptions } from "../call-forms.ts";
import { warn } from "../support/callbacks.ts";
import { wallMs } from "../clock/machine-time.ts";
import { type Observer, ORDINARY_CODES } from "../events.ts";
import { measured, leaseId } from "./metrics.ts";
import { Instrument } from "./otel-instrument.ts";

/** Options of `openTelemetryObserver`. */
export interface OpenTelemetryOptions {
  /** Makes the spans. Default: the global provider. */
  readonly tracerProvider?: TracerProvider | undefined;
  /** Makes the metrics. Default: the global provider. */
  readonly meterProvider?: MeterProvider | undefined;
}

/**
 * An observer that records spans and metrics for one or more lockers. It may be created before the SDK starts. With `@opentelemetry/api`
 * older than 1.3, which has no metrics, it warns and records only spans.
 *
 * @example
 * import { createLocker } from "holdfast";
 * import { openTelemetryObserver } from "holdfast/opentelemetry";
 *
 * const locker = createLocker({ mode: "memory", observer: openTelemetryObserver() });
 * await locker.close();
 */
export function openTelemetryObserver(options: OpenTelemetryOptions = {}): Observer {
  warnOfUnknownOptions("openTelemetryObserver", options, ["tracerProvider", "meterProvider"]);
  const { tracerProvider = trace.getTracerProvider(), meterProvider } = options;
  const measure = metricObserver(meterProvider);
  const recordSpans = spanObserver(tracerProvider.getTracer("holdfast"));
  return (event) => {
    measure(event);
    recordSpans(event);
  };
}

function metricObserver(given: MeterProvider | undefined): Observer {
  if (given === undefined && metrics === undefined) {
    warn(
      "holdfast/opentelemetry records spans but no metrics: metrics need @opentelemetry/api 1.3 or later",
      "HOLDFAST_PEER_VERSION",
    );
    return () => {};
  }
  const instruments: Instrument[] = [];
  const measure = measured((name, metric, onRead) => {
    const instrument = new Instrument(name, metric, onRead);
    instruments.push(instrument);
    return (value, labels) => instrument.record(value, labels);
  });
  let provider: MeterProvider | undefined;
  // Unlike the global tracer provider, the global meter provider does not forward to one that is registered later.
  const follow = (): void => {
    const current = given ?? metrics.getMeterProvider();
    if (current === provider) return;
    provider = current;
    const meter = current.getMeter("holdfast");
    for (const instrument of instruments) instrument.moveTo(meter);
  };
  follow();
  return (event) => {
    follow();
    measure(event);
  };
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
    const hold = "fence" in event && event.type !== "acquired" ? holds.get(leaseId(event)) : undefined;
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
        return void holds.set(leaseId(event), tracer.startSpan("holdfast hold", { attributes }));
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
        return endHold(leaseId(event));
      default:
    }
  };
}
