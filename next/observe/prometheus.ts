/** `holdfast/prometheus`: events as prom-client metrics. */
import { Counter, Gauge, Histogram, register as defaultRegister, type Registry } from "prom-client";

import { warnOfUnknownOptions } from "../call-forms.ts";
import type { Observer } from "../events.ts";
import { BUCKETS, measured, type Metric, type Recorder } from "./metrics.ts";

/** Options of `prometheusObserver`. */
export interface PrometheusOptions {
  /** The registry of the metrics. Default: prom-client's own. */
  readonly register?: Registry | undefined;
  /** Prefix of every name. Default `holdfast_`. */
  readonly prefix?: string | undefined;
}

/**
 * An observer that records metrics for one or more lockers. Create one per registry: prom-client throws on duplicate names.
 *
 * @example
 * import { createLocker } from "holdfast";
 * import { prometheusObserver } from "holdfast/prometheus";
 * import { Registry } from "prom-client";
 *
 * const register = new Registry();
 * const locker = createLocker({ mode: "memory", observer: prometheusObserver({ register }) });
 * console.log(await register.metrics());
 * await locker.close();
 */
export function prometheusObserver(options: PrometheusOptions = {}): Observer {
  warnOfUnknownOptions("prometheusObserver", options, ["register", "prefix"]);
  const { register = defaultRegister, prefix = "holdfast_" } = options;
  return measured((name, metric, onRead) => recorderOf(prefix + name, metric, register, onRead));
}

function recorderOf(
  name: string,
  { type, help, labels, known }: Metric,
  register: Registry,
  collect?: () => void,
): Recorder {
  const [label = ""] = labels;
  const common = { name, help, labelNames: [...labels], registers: [register] };
  switch (type) {
    case "counter": {
      const counter = new Counter(common);
      for (const value of known) counter.inc({ [label]: value }, 0);
      return (value, given = {}) => counter.inc(given, value);
    }
    case "gauge": {
      const gauge = new Gauge({ ...common, ...(collect && { collect }) });
      return (value, given = {}) => gauge.set(given, value);
    }
    case "histogram": {
      const histogram = new Histogram({ ...common, buckets: [...BUCKETS] });
      // Without `zero` (prom-client 13.1 and older), a series starts with its first value.
      for (const value of known) histogram.zero?.({ [label]: value });
      return (value, given = {}) => histogram.observe(given, value);
    }
  }
}
