/** `holdfast chaos -- COMMAND` on sound and broken programs, among them the payment of docs/once.md as docs/testing.md tests it. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, readdirSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";

import { PGlite } from "@electric-sql/pglite";
import { transform } from "rolldown/utils";
import { afterAll, expect, test } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { runScript } from "../harness/program.ts";
import { descendantsOf, isRunning, isStopped } from "./processes.ts";
import { block, CHAOS, chaos, ENV, LOCKER, project, read, removeProjects } from "./project.ts";
import { notRun, withoutLinux } from "../harness/system.ts";

afterAll(removeProjects);

/** Runs the manual's files against a database and a provider that takes 400 ms to reply, which is most of a hold even on a busy machine. */
async function payUnderChaos(change: (payment: string) => string) {
  const db = new PGlite();
  await db.exec("CREATE TABLE invoices (id serial PRIMARY KEY, amount serial)");
  await db.exec(/ALTER TABLE invoices.*?;/s.exec(read("docs/once.md"))?.[0] ?? "");
  const charges = new Map<unknown, unknown>();
  const answer = async (path: string | undefined, body: string, key: unknown = charges.size) => {
    if (body === "") return [...charges.values()];
    const sent = JSON.parse(body) as { sql: string; values?: unknown[] };
    if (path === "/db") return db.query(sent.sql, sent.values);
    charges.set(key, sent);
    return new Promise((resolve) => setTimeout(resolve, 400, {}));
  };
  const server = createServer((request, response) => {
    text(request)
      .then((body) => answer(request.url, body, request.headers["idempotency-key"]))
      .then((value) => response.end(JSON.stringify(value)))
      .catch((error: unknown) => response.writeHead(500).end(String(error)));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const local = (code: string) =>
    code.replaceAll("https://payments.example", url).replace("./db.ts", "./db.js");
  const compiled = async (name: string, edit = (code: string) => code) =>
    (await transform(name, edit(local(read(`examples/once/${name}`))))).code;
  const folder = project({
    "db.js": await compiled("db.ts"),
    "payment.js": await compiled("payment.ts", change),
    "app.js": block("app.js"),
    "ledger.mjs": local(block("ledger.mjs")),
  });
  try {
    const args = "--only holder-killed,holder-paused --check ./ledger.mjs -- node app.js";
    return await chaos(folder, args, { TEST_URL: url });
  } finally {
    server.close().closeAllConnections();
    await db.close();
  }
}

test.concurrent("the manual's payment example passes the chaos scenarios unchanged", async () => {
  const { code, said } = await payUnderChaos((payment) => payment);
  expect([code, said]).toEqual([
    0,
    expect.stringContaining("Passed: no key had two holders 2 passed, 0 failed"),
  ]);
});

test.concurrent(
  "the payment example fails without its idempotency key, and the output shows how to reproduce it",
  async () => {
    const { code, said } = await payUnderChaos((payment) => payment.replace(/headers: .*/, ""));
    expect(said).toMatch(/the check \.\/ledger\.mjs failed: invoice \d+ was charged twice/);
    expect(said).toMatch(
      /repeat holder-\w+: .* --seed \d+ --only holder-\w+ --check \.\/ledger\.mjs -- node app\.js/,
    );
    expect(code).toBe(1);
  },
);

const LOOP = `${LOCKER}
for (;;) await locker.using("a", () => sleep(20)).catch(() => {});`;

test.concurrent(
  "reports no false violation for an app with shared locks, key prefixes and slow listeners that ignores SIGTERM",
  async () => {
    const app = `${LOCKER}
    import { subscribe } from "node:diagnostics_channel";
    const nothing = new Int32Array(new SharedArrayBuffer(4));
    subscribe("holdfast", ({ type }) => type === "released" && Atomics.wait(nothing, 0, 0, 10));
    process.on("SIGTERM", () => {});
    const own = createLocker({ ...loadConfig(), keyPrefix: process.env.CHAOS_COPY });
    for (;;) {
      await own.using("a", () => sleep(20)).catch(() => {});
      await locker.using("b", { shared: true }, () => sleep(20)).catch(() => {});
      await locker.using("b", (lease) => lease.downgrade().then(() => sleep(20))).catch(() => {});
    }`;
    const { code, said } = await chaos(project({ "app.js": app }), "--only holder-cut-off -- node app.js");
    expect([code, said]).toEqual([
      0,
      expect.stringMatching(/^Your data is not judged.*Passed: no key had two holders .* Your data is not/),
    ]);
  },
);

test.concurrent(
  "a locker created by the worker uses the scenario's servers, and the command exits",
  async () => {
    const worker = `${LOCKER}\nexport default () => locker.using("a", () => sleep(20));`;
    const { code, said } = await chaos(
      project({ "pay.mjs": worker }),
      "--only servers-paused --worker ./pay.mjs",
    );
    expect([code, said]).toEqual([0, expect.stringContaining("1 passed")]);
  },
);

test.concurrent(
  "an app finds its primary through Sentinel, and survives a failover with default options",
  async () => {
    const args = "--topology sentinel --only failover-loses-a-lock -- node app.js";
    const { code, said } = await chaos(project({ "app.js": LOOP }), args);
    expect([code, said]).toEqual([0, expect.stringContaining("1 passed")]);
  },
);

/** Longer than any test, so the lease of a stopped holder is still valid after a failover. */
const LONG_TTL = { HOLDFAST_TTL_MS: "600000" };

test.concurrent(
  "chaos finds two holders after a cluster failover under restartGuard trust, whichever primary has the lock",
  async () => {
    // The slot of "a" is on the third primary. The last step waits for the second holder.
    const scenarios = JSON.stringify([
      {
        name: "election",
        title: "A replica without data is elected.",
        steps: [
          { once: { holds: "any client" }, fault: { do: "stop", clients: [] } },
          { fault: { do: "kill", nodes: [4] } },
          { fault: { do: "kill", nodes: [1] } },
          { fault: { do: "restart", nodes: [4] } },
          { once: { primary: 4 }, fault: { do: "restart", nodes: [1] } },
          { once: { holds: "any client" }, fault: { do: "continue", clients: [1, 2, 3] } },
        ],
        expect: {},
      },
    ]);
    const folder = project({ "app.js": LOOP, "chaos.json": scenarios });
    const { code, said } = await chaos(folder, "--topology cluster --scenarios chaos.json -- node app.js", {
      ...LONG_TTL,
      HOLDFAST_RESTART_GUARD: "trust",
    });
    expect([code, said]).toEqual([1, expect.stringContaining("S1 violated")]);
  },
);

test.concurrent.for(["sentinel", "cluster"])(
  "injected network faults affect an app in the %s topology",
  async (topology) => {
    const args = `--topology ${topology} --only holder-cut-off --check ./check.mjs -- node app.js`;
    const folder = project({
      // It holds the lock until its signal aborts, which only the cut can cause.
      "app.js": `${LOCKER}
      import { once } from "node:events";
      for (;;) await locker.using("a", ({ signal }) => once(signal, "abort")).catch(() => {});`,
      "check.mjs": `export default ({ history }) => history.some(({ type }) => type === "lost");`,
    });
    const { code, said } = await chaos(folder, args, { HOLDFAST_TTL_MS: "3000" });
    expect([code, said]).toEqual([0, expect.stringContaining("1 passed")]);
  },
);

test.concurrent(
  "reports 'not judged' without waiting if the lock's TTL would exceed the time limit",
  async () => {
    const { code, said } = await chaos(
      project({ "app.js": LOOP }),
      "--only holder-killed -- node app.js",
      LONG_TTL,
    );
    expect([code, said]).toEqual([
      1,
      expect.stringMatching(/NOT JUDGED: .* past the time limit: raise --time-limit/),
    ]);
  },
);

test.concurrent("holder-killed kills a short-lived job while it still holds its lock", async () => {
  const folder = project({
    "job.js": `${LOCKER}
      import { appendFileSync } from "node:fs";
      await locker.using("a", async () => {
        appendFileSync("log", "(");
        await sleep(400);
        appendFileSync("log", ")");
      });
      await locker.close();`,
    // A command, which imports the application's locker as a real check would.
    "check.js": `${LOCKER}
      import { readFileSync } from "node:fs";
      if (readFileSync("log", "utf8").includes("((")) console.log("half done"), process.exit(1);`,
    "check.sh": "node check.js",
  });
  chmodSync(join(folder, "check.sh"), 0o755);
  const args = "--topology single --only holder-killed --check ./check.sh -- node job.js";
  const { code, said } = await chaos(folder, args, { HOLDFAST_MODE: "" });
  expect([code, said]).toEqual([1, expect.stringContaining("failed: half done")]);
});

test.skipIf(withoutLinux).for([
  ["SIGINT", [130, null]],
  ["SIGKILL", [null, "SIGKILL"]],
] as const)(
  `%s to the command ends a paused program that a shell script has started${notRun(withoutLinux)}`,
  async ([signal, exit]) => {
    const cwd = project({
      "app.js": `for (const signal of ["SIGTERM", "SIGINT", "SIGHUP"]) process.on(signal, () => {});\n${LOOP}`,
      "start.sh": "node app.js; echo ended",
    });
    const args = "--only holder-paused --time-limit 1h -- sh start.sh".split(" ");
    const child = spawn(process.execPath, [...CHAOS, ...args], {
      cwd,
      env: { ...ENV, ...LONG_TTL },
      stdio: "ignore",
    });
    const exited = once(child, "exit");
    let started: number[] = [];
    const isPaused = () => descendantsOf(child.pid).some(isStopped);
    await waitFor(isPaused, { what: "a copy is paused", timeoutMs: 200_000, pollMs: 200 }).finally(() => {
      started = descendantsOf(child.pid);
      child.kill(signal);
    });
    expect(await exited).toEqual(exit);
    await waitFor(() => !started.some(isRunning), { what: "servers and copies have ended" });
  },
);

test.concurrent.for([
  [
    LOOP.replace("loadConfig())", '{ mode: "memory" })'),
    /took no lock on the servers of this scenario, but on memory/,
  ],
  ['throw new Error("no database");', /took no lock .* exit code 1: Error: no database/],
] as const)(
  "gives no verdict on an app that takes no lock on the scenario's servers (%#)",
  async ([app, reason]) => {
    const { code, said } = await chaos(project({ "app.js": app }), "-- node app.js");
    expect([code, said]).toEqual([1, expect.stringMatching(reason)]);
    expect(said).toContain("NOT JUDGED");
  },
);

test.each([
  ["--check ./nothing.mjs -- node app.js", "--check: there is no file"],
  ["--concurrency 2 -- node app.js", "--concurrency has no effect with a command"],
  ["--topology sentinel", "--topology needs your application"],
])("chaos rejects the arguments %s", async (args, words) => {
  expect(await chaos(project({}), args)).toEqual({ code: 2, said: expect.stringContaining(words) as string });
});

test("concurrent chaos runs write to separate result folders", async () => {
  const folder = project({});
  await Promise.all([1, 2, 3].map(() => chaos(folder, "--simulated --only counter")));
  expect(readdirSync(join(folder, "reports", "chaos", "runs"))).toHaveLength(3);
});

test("a process exits even if it never stops the servers from startNodes", async () => {
  const script = `import { startNodes } from "holdfast/chaos";
    const nodes = await startNodes(2);
    await nodes[0].restart();
    console.log(await nodes[0].command("PING"));`;
  expect(await runScript(script)).toBe("PONG\n");
});
