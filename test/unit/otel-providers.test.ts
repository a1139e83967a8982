/** The OpenTelemetry observer with an SDK that starts after it, or has no synchronous gauges. */
import { metrics } from "@opentelemetry/api";
import { MeterProvider, MetricReader } from "@opentelemetry/sdk-metrics";
import { expect, onTestFinished, test } from "vitest";

import { openTelemetryObserver } from "../../src/observe/opentelemetry.ts";
import { createTestLocker } from "../../src/integrations/testing/index.ts";

class Reader extends MetricReader {
  protected async onForceFlush(): Promise<void> {}
  protected async onShutdown(): Promise<void> {}

  async values(): Promise<Record<string, unknown>> {
    const all = (await this.collect()).resourceMetrics.scopeMetrics.flatMap((scope) => scope.metrics);
    return Object.fromEntries(all.map((each) => [each.descriptor.name, each.dataPoints.at(-1)?.value]));
  }
}

test("an observer created before the OpenTelemetry SDK records to it, and replays missed gauges", async () => {
  const observer = openTelemetryObserver();
  observer({ type: "node", node: "n1", state: "admitted", detail: "" });
  await using locker = createTestLocker({ observer });
  const reader = new Reader();
  metrics.setGlobalMeterProvider(new MeterProvider({ readers: [reader] }));
  onTestFinished(() => metrics.disable());
  await using _lease = await locker.acquire("k", { autoExtend: true });
  const expected = { "holdfast.acquire.attempts": 1, "holdfast.leases": 1, "holdfast.node.state": 1 };
  expect(await reader.values()).toMatchObject(expected);
});

test("a meter without createGauge gets observable gauges", async () => {
  const reader = new Reader();
  const meter = new MeterProvider({ readers: [reader] }).getMeter("holdfast");
  const meterProvider = { getMeter: () => Object.assign(meter, { createGauge: undefined }) };
  await using locker = createTestLocker({ observer: openTelemetryObserver({ meterProvider }) });
  const lease = await locker.acquire("k", { autoExtend: true });
  expect(await reader.values()).toMatchObject({ "holdfast.leases": 1 });
  await lease.release();
  await locker.close();
  expect(await reader.values()).toMatchObject({ "holdfast.leases": 0 });
});
