/** What `holdfast chaos -- COMMAND` says about services, programs that a green run would flatter, and programs with other locks. */
import { once } from "node:events";
import { readdirSync, readFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";

import { PGlite } from "@electric-sql/pglite";
import { transform } from "rolldown/utils";
import { afterAll, expect, test } from "vitest";

import { block, chaos, LOCKER, project, read, removeProjects } from "./project.ts";

afterAll(removeProjects);

const CONTENDED =
  /(\d+) of \1 faults? met a holder at work; each time, other copies wanted its key \(\d+ calls?\)/;

/** A holder is paused at six points of its work, as in the scenario `holder-paused`. */
const PAUSES = JSON.stringify([
  {
    name: "paused",
    title: "A holder is paused.",
    steps: [
      {
        once: { holds: "any client" },
        fault: { do: "stop", clients: [] },
        untilExpiry: true,
        repeat: { times: 6, withinMs: 200_000 },
      },
    ],
    expect: {},
  },
]);

/** A copy's first query can take longer than a hold, and a pause before it loses nothing. So each copy makes one before it listens. */
const WARM_UP = 'await db.query("SELECT 1", []);';

/** The reply to a wallet's read takes 400 ms, which is most of a hold even on a busy machine. */
async function depositUnderChaos(change: (service: string) => string) {
  const db = new PGlite();
  await db.exec(`CREATE TABLE wallets (id int, balance int DEFAULT 0, deposits int DEFAULT 0, fence bigint DEFAULT 0);
    INSERT INTO wallets (id) VALUES (1)`);
  const answer = async ({ sql, values }: { sql: string; values: unknown[] }) => {
    const result = await db.query(sql, values);
    return sleep(sql.includes("RETURNING") ? 400 : 0, JSON.stringify(result));
  };
  const server = createServer((request, response) => {
    json(request)
      .then((body) => answer(body as Parameters<typeof answer>[0]))
      .then((text) => response.end(text))
      .catch((error: unknown) => response.writeHead(500).end(String(error)));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const folder = project({
    "db.js": (await transform("db.ts", read("examples/once/db.ts") + WARM_UP)).code,
    "wallet.js": change(block("wallet.js").replace("nodes:", "ttlMs: 2_000, nodes:")),
    "balances.mjs": block("balances.mjs"),
    "pauses.json": PAUSES,
  });
  const [, flags = ""] = /npx holdfast chaos (--env .*?wallet\.js)/s.exec(read("docs/testing.md")) ?? [];
  try {
    const TEST_URL = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    return await chaos(folder, `--scenarios pauses.json ${flags.replace("\\", "")}`, { TEST_URL });
  } finally {
    server.close().closeAllConnections();
    await db.close();
  }
}

test.concurrent(
  "the manual's service passes with one command, which shows the settings of its code",
  async () => {
    const { code, said } = await depositUnderChaos((service) => service);
    expect([code, said]).toEqual([0, expect.stringMatching(CONTENDED)]);
    expect(said).toContain("it locks with holdfast, TTL 2.0 s, restartGuard strict");
    expect(said).toMatch(
      /again, with the same seed: .*HOLDFAST_TTL_MS=1000 .* --env 'REDIS_URL=\{redis\}' --request/,
    );
  },
);

test.concurrent("the manual's service loses a deposit if its write ignores the fence", async () => {
  const { code, said } = await depositUnderChaos((service) =>
    service.replace("AND fence = $2", "AND $2::bigint > 0"),
  );
  expect([code, said]).toEqual([1, expect.stringContaining("failed: wallet 1 has lost a deposit")]);
});

const CUT = "--only holder-cut-off";

test.concurrent(
  "a load tool reaches every copy through one address, and a failed run keeps their output",
  async () => {
    const folder = project({
      "app.js": `${LOCKER}
      import { createServer } from "node:http";
      console.error("<b>started", process.env.NAME);
      const pay = (response) => locker.using("a", () => sleep(20)).catch(() => {}).then(() => response.end());
      createServer((_, response) => pay(response).then(() => console.log("paid"))).listen(process.env.HTTP_PORT);`,
      "load.js": `setInterval(() => fetch(process.argv[2]).catch(() => {}), 100);`,
    });
    const args = `${CUT} --env HTTP_PORT={port} --env NAME=no.{copy} --load "node load.js {url}" --check false -- node app.js`;
    const { code, said } = await chaos(folder, args);
    expect([code, said]).toEqual([1, expect.stringMatching(CONTENDED)]);
    const out = join(folder, "reports", "chaos");
    const page = readFileSync(join(out, "report.html"), "utf8");
    expect(page).toContain("✗ check failed");
    const [run = ""] = readdirSync(join(out, "runs"));
    for (const copy of [1, 2, 3]) {
      expect(page).toContain(`&lt;b&gt;started no.${copy}`);
      const log = readFileSync(join(out, "runs", run, "output", `holder-cut-off-c${copy}.log`), "utf8");
      expect([log, log]).toEqual([
        expect.stringContaining("paid"),
        expect.stringContaining("--- [1] network cut"),
      ]);
    }
  },
);

const loop = (call: string) => `${LOCKER}\nfor (;; await sleep(30)) await ${call}.catch(() => {});`;
const leader = (condition: string) =>
  `${LOCKER}\nawait locker.lead("a", async ({ signal }) => { while (${condition}) await sleep(20); });`;

test.concurrent.for([
  [
    "a leader that ignores its signal",
    leader("true"),
    0,
    /warning: copy \d went on for .* never returned: it probably ignores its signal/,
  ],
  [
    "keys that no two copies share",
    loop('locker.using("a" + Math.random(), () => sleep(20))'),
    1,
    /NOT JUDGED: .* no two copies ever wanted the same key/,
  ],
  [
    "a missing await",
    loop('locker.using("a", async () => { sleep(20); })'),
    1,
    /NOT JUDGED: .* holds were empty: .* an await is probably missing/,
  ],
] as const)("chaos reports %s with its cause", async ([, app, exit, words]) => {
  const { code, said } = await chaos(project({ "app.js": app }), `${CUT} -- node app.js`);
  expect([code, said]).toEqual([exit, expect.stringMatching(words)]);
});

test.concurrent("a pause meets its holder even if the signal comes after the lease has ended", async () => {
  const late = {
    once: { holds: "any client" },
    afterMs: 4_000,
    fault: { do: "stop", clients: [] },
    forMs: 100,
  };
  const folder = project({
    "app.js": loop('locker.using("a", () => sleep(20))'),
    "late.json": JSON.stringify([
      { name: "late", title: "A holder is paused late.", steps: [late], expect: {} },
    ]),
  });
  const { said } = await chaos(folder, "--scenarios late.json -- node app.js", { HOLDFAST_TTL_MS: "3000" });
  expect(said).toMatch(CONTENDED);
});

test.concurrent.for([
  ["a leader whose followers never get a turn", "bad-network", leader("!signal.aborted")],
  ["synchronous work", "holder-cut-off", loop('locker.using("a", async () => { await Promise.resolve(); })')],
  ["locks that are left to expire", "holder-cut-off", loop('locker.tryAcquire("a")')],
] as const)("chaos accuses a sound program with %s of nothing", async ([, scenario, app]) => {
  const { code, said } = await chaos(project({ "app.js": app }), `--only ${scenario} -- node app.js`, {
    HOLDFAST_TTL_MS: "3000",
  });
  expect([code, said]).toEqual([0, expect.not.stringMatching(/never returned|probably missing/)]);
});

/** Each holder appends the number of lines that it has seen. The check finds a number twice if a paused holder wrote late. */
const counter = (setup: string, turn: string) => `import { appendFileSync, readFileSync } from "node:fs";
  import { setTimeout as sleep } from "node:timers/promises";
  import { Redis } from "ioredis";
  const clients = process.env.REDIS_URL.split(",").map((url) => new Redis(url).on("error", () => {}));
  const [redis] = clients;
  async function work() {
    const seen = readFileSync("log", "utf8").split("\\n").length;
    await sleep(300);
    appendFileSync("log", seen + "\\n");
  }
  ${setup}
  for (;; await sleep(50 * Math.random())) try { ${turn} } catch {}`;
const CHECK = `import { readFileSync } from "node:fs";
  export default () => {
    const lines = readFileSync("log", "utf8").split("\\n");
    return new Set(lines).size === lines.length || "counted twice";
  };`;
const SET_NX = counter(
  "",
  `if (await redis.set("a", "me", "PX", 1500, "NX")) {
    await redis.set("seen" + Math.random(), 1, "EX", 500, "NX");
    await work();
    await redis.del("a");
  }`,
);

test.concurrent.for([
  [
    "redlock",
    "quorum",
    counter(
      'import Redlock from "redlock"; const lock = new Redlock(clients);',
      'await lock.using(["a"], 1500, work);',
    ),
  ],
  [
    "redis-semaphore",
    "single",
    counter(
      'import { Semaphore } from "redis-semaphore";',
      'const lock = new Semaphore(redis, "a", 1, { lockTimeout: 1500, onLockLost() {} }); await lock.acquire(); await work(); await lock.release();',
    ),
  ],
  ["SET NX", "single", SET_NX],
] as const)(
  "the check finds the late write of a paused holder that locks with %s",
  async ([, topology, app]) => {
    const folder = project({ "app.js": app, "check.mjs": CHECK, "pauses.json": PAUSES, log: "" });
    const args = `--topology ${topology} --scenarios pauses.json --env REDIS_URL={redis} --check ./check.mjs -- node app.js`;
    const { code, said } = await chaos(folder, args);
    expect([code, said]).toEqual([1, expect.stringContaining("failed: counted twice")]);
    expect(said).toMatch(/it locks with another lock library or SET NX, TTL 1\.5 s/);
    expect(said).toMatch(CONTENDED);
  },
);

test.concurrent.for([
  ["--check true", 0, /Passed: .* 1 passed, 0 failed/],
  ["", 1, /only a check of your data can judge it; add --check/],
] as const)("a program with its own SET NX is judged only by a check (%s)", async ([check, exit, words]) => {
  const folder = project({ "app.js": SET_NX, log: "" });
  const { code, said } = await chaos(folder, `${CUT} --env REDIS_URL={redis} ${check} -- node app.js`);
  expect([code, said]).toEqual([exit, expect.stringMatching(words)]);
});
