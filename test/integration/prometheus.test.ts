/** Evaluates every alert and dashboard panel on a real Prometheus. Skipped if it is not installed (`apt-get install prometheus`). */
import { type ChildProcess, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

import { Registry } from "prom-client";
import { afterAll, beforeAll, describe, expect, test } from "vitest";

import { onPath } from "../../lab/chaos/machine/on-path.ts";
import { freePort } from "../../lab/chaos/machine/ports.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { createLocker, type HoldfastEvent, type NodeReport } from "../../src/index.ts";
import { prometheusObserver } from "../../src/observe/prometheus.ts";

const ALERTS = fileURLToPath(new URL("../../docs/prometheus-alerts.yml", import.meta.url));
const DASHBOARD = new URL("../../docs/grafana-dashboard.json", import.meta.url);
const isThere = onPath("prometheus") !== undefined && onPath("promtool") !== undefined;

interface Panel {
  readonly title: string;
  readonly description?: string;
  readonly type: string;
  readonly gridPos: { readonly x: number; readonly y: number; readonly w: number; readonly h: number };
  readonly fieldConfig?: { readonly defaults: { readonly unit: string; readonly thresholds?: unknown } };
  readonly targets?: readonly { readonly expr: string }[];
}

const { panels } = JSON.parse(readFileSync(DASHBOARD, "utf8")) as { panels: readonly Panel[] };
const drawn = panels.filter(({ type }) => type !== "row");

/** Substitutes Grafana's variables. */
function queryOf(expr: string): string {
  return expr.replaceAll("$__rate_interval", "1m").replaceAll("$job", "locks|others");
}

/** Infers a query's unit from its metric names and functions. */
function unitOf(expr: string): string {
  if (expr.includes("histogram_quantile(")) return "s";
  if (/\brate\(.* \/ .*\brate\(/.test(expr)) return "none";
  if (/\brate\(/.test(expr)) return "ops";
  if (expr.includes("holdfast_clock_rate")) return "percentunit";
  return /^\w+ by \(\w+\) \(holdfast_\w+_seconds\{/.test(expr) ? "s" : "none";
}

test.each(drawn)(
  "the dashboard panel “$title” has a description, and its unit matches its queries",
  (panel) => {
    expect(panel.description).toMatch(/\.$/);
    const units = panel.targets?.map(({ expr }) => unitOf(expr)) ?? [];
    expect(units.length).toBeGreaterThan(0);
    expect(new Set(units)).toEqual(new Set([panel.fieldConfig?.defaults.unit]));
  },
);

test("dashboard panels don't overlap or exceed the page width", () => {
  const places = panels.flatMap(({ gridPos: { x, y, w, h } }) =>
    Array.from({ length: w * h }, (_, index) => `${x + (index % w)} ${y + Math.floor(index / w)}`),
  );
  expect(new Set(places).size).toBe(places.length);
  for (const { gridPos } of panels) expect(gridPos.x + gridPos.w).toBeLessThanOrEqual(24);
});

describe.skipIf(!isThere)(
  `a Prometheus server${isThere ? "" : " (not run: prometheus and promtool are not installed here)"}`,
  () => {
    const register = new Registry();
    const observe = prometheusObserver({ register });
    const folder = mkdtempSync(join(tmpdir(), "holdfast-prometheus-"));
    let endpoint: Server;
    let server: ChildProcess;
    let address = "";

    beforeAll(async () => {
      endpoint = createServer((_, response) => {
        void register
          .metrics()
          .then((text) => response.setHeader("content-type", register.contentType).end(text));
      }).listen(0, "127.0.0.1");
      await once(endpoint, "listening");
      const [port, target] = [await freePort(), (endpoint.address() as AddressInfo).port];
      address = `127.0.0.1:${port}`;
      const config = join(folder, "prometheus.yml");
      writeFileSync(
        config,
        `global: {scrape_interval: 200ms, evaluation_interval: 200ms}
rule_files: [${JSON.stringify(ALERTS)}]
scrape_configs: [{job_name: locks, static_configs: [{targets: ["127.0.0.1:${target}"]}]}]
`,
      );
      const data = `--storage.tsdb.path=${join(folder, "data")}`;
      const args = [`--config.file=${config}`, data, `--web.listen-address=${address}`];
      server = spawn("prometheus", args, { stdio: "ignore" });
    });
    afterAll(async () => {
      server.kill("SIGKILL");
      await once(server, "exit");
      endpoint.close();
      rmSync(folder, { recursive: true });
    });

    async function ask<T>(path: string): Promise<T | undefined> {
      const response = await fetch(`http://${address}/api/v1/${path}`).catch(() => undefined);
      return response?.ok === true ? ((await response.json()) as { data: T }).data : undefined;
    }

    /** The values of all series; undefined if Prometheus rejects the query. */
    async function valuesOf(query: string): Promise<number[] | undefined> {
      type Found = { result: { value: [number, string] }[] };
      const found = await ask<Found>(`query?query=${encodeURIComponent(query)}`);
      return found?.result.map(({ value: [, text] }) => Number(text));
    }

    test("promtool accepts the alert rules", async () => {
      const { stdout } = await promisify(execFile)("promtool", ["check", "rules", ALERTS]);
      expect(stdout).toMatch(/SUCCESS: \d+ rules found/);
    });

    test("Prometheus scrapes the metrics and evaluates every alert without error", async () => {
      await using locker = createLocker({ mode: "memory", observer: observe });
      for (let i = 0; i < 3; i++) await locker.using("report", () => {});
      const query = 'sum(holdfast_acquire_duration_seconds_count{outcome="acquired",job="locks"})';
      await waitFor(async () => (await valuesOf(query))?.[0] === 3, {
        what: "the metrics are scraped",
        timeoutMs: 30_000,
      });
      type Rules = { groups: { rules: { name: string; health: string; lastError?: string }[] }[] };
      const rules = async () => (await ask<Rules>("rules"))?.groups.flatMap((group) => group.rules) ?? [];
      await waitFor(async () => (await rules()).every(({ health }) => health !== "unknown"), {
        what: "the alerts are evaluated",
        timeoutMs: 30_000,
      });
      const written = readFileSync(ALERTS, "utf8").match(/alert: /g)?.length;
      const evaluated = await rules();
      expect(evaluated).toHaveLength(written ?? 0);
      for (const { name, health, lastError } of evaluated) expect(health, `${name}: ${lastError}`).toBe("ok");
    });

    test("every dashboard panel has data, and the status panels show the right values", async () => {
      for (const event of EVENTS) observe(event);
      const valueOf = async (title: string) =>
        valuesOf(queryOf(panels.find((panel) => panel.title === title)?.targets?.[0]?.expr ?? title));
      // The first loss of a process counts, too.
      await waitFor(async () => ((await valueOf("Locks lost in 24 h"))?.[0] ?? 0) > 0, {
        what: "the loss is scraped",
        timeoutMs: 30_000,
      });
      // A rate needs two scrapes.
      for (const { title, targets = [] } of drawn)
        for (const { expr } of targets)
          await waitFor(async () => ((await valuesOf(queryOf(expr)))?.length ?? 0) > 0, {
            what: `${title} has values: ${expr}`,
            timeoutMs: 30_000,
          });
      expect(await valueOf("Can anybody lock?")).toEqual([1]);
      expect(await valueOf("Nodes lost")).toEqual([1]);
      expect((await valueOf("Told too late in 24 h"))?.[0]).toBeGreaterThan(0);
      expect((await valueOf("State of each node"))?.toSorted()).toEqual([1, 1, 6]);

      observe({ type: "node", node: "n2", state: "quarantined", detail: "" });
      await waitFor(async () => (await valueOf("Can anybody lock?"))?.[0] === 0, {
        what: "two of three nodes are lost",
        timeoutMs: 30_000,
      });
      expect(await valueOf("Nodes lost")).toEqual([2]);
    });
  },
);

const REFUSED: NodeReport = { node: "n1", verdict: "refused", reason: "held", detail: "", latencyMs: 1 };
const LEASE = { keys: ["k"], fence: 1 };

/** All kinds of events that are measured, on three nodes of which one is lost. */
const EVENTS: readonly HoldfastEvent[] = [
  { type: "node", node: "n1", state: "admitted", detail: "" },
  { type: "node", node: "n2", state: "admitted", detail: "" },
  { type: "node", node: "n3", state: "connecting", detail: "" },
  { type: "node", node: "n3", state: "unreachable", detail: "" },
  { type: "node-clock", node: "n1", skewMs: 3 },
  { type: "clock-jump", jumpMs: 100 },
  { type: "clock-rate", rate: 1.02 },
  { type: "acquired", ...LEASE, holder: "h", attempts: 2, waitedMs: 5, remainingMs: 900, nodes: [REFUSED] },
  { type: "extended", ...LEASE, durationMs: 2, remainingMs: 900 },
  { type: "extension-failed", ...LEASE, outcome: "unknown", remainingMs: 100, nodes: [REFUSED] },
  { type: "lost", ...LEASE, cause: "expired", marginMs: 0 },
  { type: "released", ...LEASE, outcome: "expired", heldMs: 900, durationMs: 1, remainingMs: 0 },
];
