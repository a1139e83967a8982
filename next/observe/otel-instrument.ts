/** One metric as an OpenTelemetry instrument, which can move to another meter. */
import type { Meter, MetricOptions } from "@opentelemetry/api";

import { BUCKETS, type Metric, type Recorder } from "./metrics.ts";

export class Instrument {
  readonly #name: string;
  readonly #type: Metric["type"];
  readonly #options: MetricOptions;
  /** A gauge's last value in each series. A node reports its state only when that changes, perhaps before the SDK starts. */
  readonly #last = new Map<string, Parameters<Recorder>>();
  readonly #onRead: (() => void) | undefined;
  #record: Recorder = () => {};

  /** Follows OpenTelemetry's naming: `node_votes_total` becomes `holdfast.node.votes`. */
  constructor(name: string, { type, help: description }: Metric, onRead?: () => void) {
    this.#onRead = onRead;
    this.#name = `holdfast.${name.replace(/_(seconds|total)$/, "").replaceAll("_", ".")}`;
    this.#type = type;
    this.#options = name.endsWith("_seconds") ? { description, unit: "s" } : { description };
  }

  record(...measurement: Parameters<Recorder>): void {
    if (this.#type === "gauge") this.#last.set(JSON.stringify(measurement[1] ?? {}), measurement);
    this.#record(...measurement);
  }

  moveTo(meter: Meter): void {
    this.#record = this.#recorderOf(meter);
    for (const measurement of this.#last.values()) this.#record(...measurement);
  }

  #recorderOf(meter: Meter): Recorder {
    const name = this.#name;
    const options = this.#options;
    if (this.#type === "counter") {
      const counter = meter.createCounter(name, options);
      return (value, labels) => counter.add(value, labels);
    }
    if (this.#type === "histogram") {
      const advice = { explicitBucketBoundaries: [...BUCKETS] };
      const histogram = meter.createHistogram(name, { ...options, advice });
      return (value, labels) => histogram.record(value, labels);
    }
    const isObserved = this.#onRead !== undefined && typeof meter.createObservableGauge === "function";
    if (typeof meter.createGauge === "function" && !isObserved) {
      const gauge = meter.createGauge(name, options);
      return (value, labels) => gauge.record(value, labels);
    }
    // Only an observable gauge learns that it is read. Before version 1.9 of the API, there is no other kind.
    meter.createObservableGauge(name, options).addCallback((result) => {
      this.#onRead?.();
      for (const measurement of this.#last.values()) result.observe(...measurement);
    });
    return () => {};
  }
}
