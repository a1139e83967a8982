/** An idle locker's states stay current while they are being read. The production code on a virtual clock. */
import {
  AggregationTemporality,
  InMemoryMetricExporter,
  MeterProvider,
  PeriodicExportingMetricReader,
} from "@opentelemetry/sdk-metrics";
import { Registry } from "prom-client";
import { expect, onTestFinished, test } from "vitest";

import type { Locker, Observer } from "../../../src/index.ts";
import { openTelemetryObserver } from "../../../src/observe/opentelemetry.ts";
import { prometheusObserver } from "../../../src/observe/prometheus.ts";
import { client, world } from "../../scripted/support/sim-world.ts";

interface Monitor {
  readonly observer?: Observer;
  /** The state that it shows for the only node. */
  readonly read: (locker: Locker) => Promise<unknown>;
}

function prometheus(): Monitor {
  const register = new Registry();
  const observe = prometheusObserver({ register });
  const read = async () => /node_state\{.*state="(\w+)"\} 1/.exec(await register.metrics())?.[1];
  // Programs wrap it to add their own observer.
  return { observer: (event) => observe(event), read };
}

function openTelemetry(): Monitor {
  const exporter = new InMemoryMetricExporter(AggregationTemporality.CUMULATIVE);
  const reader = new PeriodicExportingMetricReader({ exporter });
  const meterProvider = new MeterProvider({ readers: [reader] });
  onTestFinished(() => meterProvider.shutdown());
  const read = async () => {
    const metrics = (await reader.collect()).resourceMetrics.scopeMetrics.flatMap((scope) => scope.metrics);
    const points =
      metrics.find(({ descriptor }) => descriptor.name === "holdfast.node.state")?.dataPoints ?? [];
    return [...points].find(({ value }) => value === 1)?.attributes["state"];
  };
  return { observer: openTelemetryObserver({ meterProvider }), read };
}

const healthRoute = (): Monitor => ({ read: (locker) => Promise.resolve(locker.nodes()[0]?.state) });

test.each(Object.entries({ Prometheus: prometheus, OpenTelemetry: openTelemetry, "nodes()": healthRoute }))(
  "%s sees an idle locker's server hang, until it stops reading",
  { tags: ["slow"] },
  async (_, start) => {
    const { observer, read } = start();
    const here = await world("a", { mode: "single", observer }, 1);
    const [{ simulation }, { locker }] = [here, client(here, 0)];
    const server = simulation.server("n1");
    for (let minute = 0; minute < 10; minute++) {
      expect(await read(locker)).toBe("admitted");
      await simulation.pass(60_000);
    }
    server.pause();
    await simulation.pass(10_000);
    expect(await read(locker)).toBe("unreachable");

    server.resume();
    await simulation.pass(6 * 60_000);
    const commands: string[] = [];
    const execute = server.execute.bind(server);
    server.execute = (command, args) => {
      commands.push(command);
      return execute(command, args);
    };
    await simulation.pass(60_000);
    expect(commands).toEqual([]);
  },
);
