/**
 * Runs the programs of docs/once.md with a pause, a kill or a lost reply at each of their calls, while a second
 * process repeats the work. The assertions count the effects.
 */
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";

import { PGlite } from "@electric-sql/pglite";
import { afterAll, beforeAll, describe, expect, test } from "vitest";

import type { Cluster } from "../../lab/chaos/servers/cluster.ts";
import { startFleet } from "../harness/fleet.ts";
import { runProgram } from "../harness/program.ts";

const read = (path: string) => readFileSync(new URL(`../../${path}`, import.meta.url), "utf8");
const folder = mkdtempSync(join(tmpdir(), "once-"));

/** Charged amounts. Each amount equals its invoice ID. */
const charges: number[] = [];
/** Recipients. Each address equals its mail ID. */
const mails: string[] = [];
/** The provider's status for each idempotency key. */
const answered = new Map<string, number>();
/** The provider declines the next charge of these. */
const declining = new Set<number>();

let db: PGlite;
let redis: Cluster;

/** Plays the database and the providers. */
async function act(path: string, body: string, key: unknown): Promise<[status: number, body?: unknown]> {
  if (path === "db") {
    const { sql, values } = JSON.parse(body) as { sql: string; values: unknown[] };
    return [200, { rows: (await db.query(sql, values)).rows }];
  }
  if (path === "charges") {
    const { amount } = JSON.parse(body) as { amount: number };
    const status = answered.get(String(key)) ?? (declining.delete(amount) ? 402 : 200);
    if (status === 200 && !answered.has(String(key))) charges.push(amount);
    answered.set(String(key), status);
    return [status];
  }
  if (path === "send") mails.push((JSON.parse(body) as { address: string }).address);
  return [200];
}

const FAULTS = ["stopped before", "killed after", "not answered at"] as const;

interface Fault {
  readonly kind: (typeof FAULTS)[number];
  readonly call: number;
  /** Runs while the process is paused. */
  readonly meanwhile: () => Promise<unknown>;
}

/** A process that does one kind of work, again and again. */
class Worker {
  calls = 0;
  fault: Fault | undefined;
  readonly ended: Promise<unknown>;
  #pid = 0;
  /** The pending request of a process that waits for work. */
  #idle: ServerResponse | undefined;
  readonly #work: string[] = [];
  readonly #said = new Map<string, (said: string) => void>();

  constructor(program: string, modules: Readonly<Record<string, string>>) {
    const env = {
      TEST_URL: `${url}/${workers.push(this) - 1}`,
      HOLDFAST_MODE: "single",
      HOLDFAST_NODES: redis.urls[0] ?? "",
      HOLDFAST_TTL_MS: "1000",
      HOLDFAST_WAIT_MS: "120000",
    };
    this.ended = runProgram(program, env, modules).catch((error: unknown) => error);
  }

  /** Resolves to the result, or "" if the process was killed. */
  do(work: string): Promise<string> {
    const said = new Promise<string>((resolve) => this.#said.set(work, resolve));
    this.#give(work);
    return Promise.race([said, this.ended.then(() => "")]);
  }

  async end(): Promise<void> {
    this.#give("");
    await this.ended;
  }

  #give(...work: string[]): void {
    this.#work.push(...work);
    if (this.#idle === undefined || this.#work.length === 0) return;
    this.#idle.end(this.#work.shift());
    this.#idle = undefined;
  }

  async hear(path: string, request: IncomingMessage, response: ServerResponse): Promise<unknown> {
    const body = await text(request);
    if (path === "next") {
      this.#pid = Number(body);
      this.#idle = response;
      return this.#give();
    }
    if (path === "said") {
      const [work, said] = JSON.parse(body) as [string, string];
      this.#said.get(work)?.(said);
      return response.end();
    }
    const kind = ++this.calls === this.fault?.call ? this.fault.kind : undefined;
    if (kind === "stopped before") {
      process.kill(this.#pid, "SIGSTOP");
      await this.fault?.meanwhile();
      process.kill(this.#pid, "SIGCONT");
    }
    const [status, answer] = await act(path, body, request.headers["idempotency-key"]);
    if (kind === "killed after") return process.kill(this.#pid, "SIGKILL");
    if (kind === "not answered at") return response.destroy();
    return response.writeHead(status).end(JSON.stringify(answer));
  }
}

const workers: Worker[] = [];
const server = createServer((request, response) => {
  const [, worker, path = ""] = request.url?.split("/") ?? [];
  workers[Number(worker)]?.hear(path, request, response).catch((error: unknown) => {
    response.writeHead(500).end(String(error));
  });
});
server.keepAliveTimeout = 0;
let url = "";

/** Appended to the program: fetches work and reports each result. */
const LOOP = `
import * as files from "node:fs/promises";
async function ask(path: string, body: string) {
  return (await fetch(process.env.TEST_URL + path, { method: "POST", body })).text();
}
for (let work; (work = await ask("/next", String(process.pid))) !== "";) {
  const now = work;
  void perform(now).catch(String).then((said) => ask("/said", JSON.stringify([now, said ?? ""])));
}
process.exit();
`;

/** Makes each file operation a fault point, including halfway through a write. */
const FILES = `
import * as files from "node:fs/promises";
const step = () => fetch(process.env.TEST_URL + "/step", { method: "POST" });
export async function writeFile(path: string, text: string) {
  await files.writeFile(path, text.slice(0, 5));
  await step();
  await files.writeFile(path, text);
  await step();
}
export const link = (from: string, to: string) => files.link(from, to).finally(step);
export const rm = (path: string) => files.rm(path).finally(step);
`;

interface Program {
  readonly name: string;
  /** The expression that does the work for `id`. */
  readonly perform: string;
  /** How many calls it makes without a fault. */
  readonly calls: number;
  /** A replacement to apply to the source. */
  readonly change?: readonly [part: string | RegExp, instead: string];
}

function start({ name, perform, change = ["", ""] }: Program): Worker {
  const program = read(`examples/once/${name}.ts`);
  const changed = program.replaceAll(change[0], change[1]);
  if (change[0] !== "") expect(changed).not.toBe(program);
  const here = changed
    .replaceAll(/"https:\/\/\w+\.example(\/\w+)"/g, 'process.env.TEST_URL + "$1"')
    .replace('"./db.ts"', '"./db.mjs"')
    .replace('"node:fs/promises"', '"./files.mjs"');
  const loop = `${LOOP}async function perform(id: string): Promise<unknown> { return ${perform}; }`;
  return new Worker(here + loop, { db: read("examples/once/db.ts"), files: FILES });
}

/** The number of the last invoice, mail, file and day. */
let last = 0;

const others = new Map<string, Worker>();

/** One process does the work under the fault. Another repeats it during or after the fault, and again a day later. */
async function runWithFault(
  program: Program,
  [kind, call]: readonly [Fault["kind"], number],
  isDeclined = false,
): Promise<{ readonly id: number; readonly said: readonly string[] }> {
  const id = ++last;
  await db.query("INSERT INTO invoices (id, amount) VALUES ($1, $1)", [id]);
  await db.query("INSERT INTO mails (id, address, body) VALUES ($1, $1::int::text, '')", [id]);
  if (isDeclined) declining.add(id);
  const name = JSON.stringify(program, (_, value: unknown) =>
    value instanceof RegExp ? value.source : value,
  );
  const other = others.get(name) ?? start(program);
  others.set(name, other);
  const said: string[] = [];
  const again = async () => {
    for (let times = 0; times < 2; times++) said.push(await other.do(String(id)));
  };
  const worker = start(program);
  worker.fault = { kind, call, meanwhile: again };
  await worker.do(String(id));
  await worker.end();
  expect(worker.calls).toBeGreaterThanOrEqual(call);
  if (kind !== "stopped before") await again();
  for (const key of answered.keys()) if (key.startsWith(`invoice:${id}:`)) answered.delete(key); // A day later.
  await again();
  return { id, said };
}

const casesOf = ({ calls }: Program) =>
  FAULTS.flatMap((kind) => Array.from({ length: calls }, (_, index) => [kind, index + 1] as const));

const stateOf = async (table: string, id: number) =>
  (await db.query<{ state: string }>(`SELECT state FROM ${table} WHERE id = $1`, [id])).rows[0]?.state;

beforeAll(async () => {
  [redis, db] = await Promise.all([startFleet(1), PGlite.create()]);
  const [, schema = ""] = /```sql\n(ALTER TABLE.*?)```/s.exec(read("docs/once.md")) ?? [];
  await db.exec(`
    CREATE TABLE invoices (id int PRIMARY KEY, amount int NOT NULL);
    ${schema};
    CREATE TABLE mails (id int PRIMARY KEY, address text, body text, state text DEFAULT 'new');
    CREATE TABLE reports (day text PRIMARY KEY, report text);
  `);
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
});

afterAll(async () => {
  await Promise.all([...others.values()].map((other) => other.end()));
  server.close();
  await Promise.all([redis.stop(), db.close()]);
  rmSync(folder, { recursive: true });
});

describe("a payment", () => {
  const PAYMENT: Program = { name: "payment", perform: "pay(Number(id))", calls: 3 };
  const chargesOf = (id: number) => charges.filter((amount) => amount === id).length;

  test.concurrent.for(casesOf(PAYMENT))(
    "the payment example charges exactly once if %s call %i",
    async (fault, { expect }) => {
      for (const isDeclined of [false, true]) {
        const { id } = await runWithFault(PAYMENT, fault, isDeclined);
        expect([chargesOf(id), await stateOf("invoices", id)]).toEqual([1, "charged"]);
      }
    },
  );

  test.concurrent.for([
    ["the state check", 'if (state !== "charging") return state;', "", ["killed after", 1], false],
    ["the fence check", /AND fence <?= \$2/g, "AND $$2::bigint > 0", ["stopped before", 3], true],
    ["a stable idempotency key", ":${begun}`", ":${fence}`", ["not answered at", 2], false],
  ] as const)(
    "the payment example charges twice without %s",
    async ([, part, instead, fault, isDeclined], { expect }) => {
      const { id } = await runWithFault({ ...PAYMENT, change: [part, instead] }, fault, isDeclined);
      expect(chargesOf(id)).toBeGreaterThan(1);
    },
  );
});

test("the payment example doesn't retry once its idempotency key may have expired", async () => {
  const id = ++last;
  const began = Date.now() - 24 * 3_600_000;
  await db.query("INSERT INTO invoices (id, amount, state, begun) VALUES ($1, $1, 'charging', $2)", [
    id,
    began,
  ]);
  const worker = start({ name: "payment", perform: "pay(Number(id))", calls: 1 });
  expect(await worker.do(String(id))).toContain("ask the provider whether it is paid");
  await worker.end();
  expect(charges).not.toContain(id);
});

test("the SQL in once.md rejects stale fences, and doesn't cancel a payment in progress", async () => {
  const [, cancel = "", look = ""] = [...read("docs/once.md").matchAll(/```sql\n(.*?)```/gs)].map(
    ([, sql]) => sql,
  );
  const id = ++last;
  const run = (sql: string, fence: number) =>
    db.query(sql.replaceAll("$fence", String(fence)).replaceAll("$id", String(id)));
  const cancelled = async (fence: number) => (await run(cancel, fence)).affectedRows;
  const seen = async (fence: number) => (await run(look, fence)).rows.length;
  await db.query("INSERT INTO invoices (id, amount, fence) VALUES ($1, 1, 7)", [id]);
  // Readers may come in any order, and leave the fence of the last writer as it is.
  expect([await seen(10), await seen(8), await seen(6)]).toEqual([1, 1, 0]);
  expect([await cancelled(6), await cancelled(7), await cancelled(8)]).toEqual([0, 1, 0]);
  await db.query("UPDATE invoices SET state = 'charging' WHERE id = $1", [id]);
  expect(await cancelled(9)).toBe(0);
});

describe("an e-mail", () => {
  const MAIL: Program = { name: "mail", perform: "sendMail(Number(id))", calls: 3 };
  const mailsTo = (id: number) => mails.filter((address) => address === String(id)).length;

  test.concurrent.for(casesOf(MAIL))(
    "the mail example sends at most once if %s call %i",
    async (fault, { expect }) => {
      const { id } = await runWithFault(MAIL, fault);
      // If a sender stopped between its two records, the mail may or may not have been sent. All others are sent.
      const outcomes = [
        [0, "sending"],
        [1, "sending"],
        [1, "sent"],
      ] as const;
      const expected = fault[0] === "stopped before" ? outcomes[2] : outcomes[fault[1] - 1];
      expect([mailsTo(id), await stateOf("mails", id)]).toEqual(expected);
    },
  );

  test.concurrent.for(casesOf(MAIL))(
    "the at-least-once variant of the mail example still sends if %s call %i",
    async (fault, { expect }) => {
      const { id } = await runWithFault({ ...MAIL, change: ["state = 'new'", "state <> 'sent'"] }, fault);
      expect(mailsTo(id)).toBeGreaterThanOrEqual(1);
      expect(await stateOf("mails", id)).toBe("sent");
    },
  );

  test("the mail example sends twice without its state check", async () => {
    const { id } = await runWithFault({ ...MAIL, change: [" AND state = 'new'", ""] }, ["killed after", 2]);
    expect(mailsTo(id)).toBeGreaterThan(1);
  });
});

describe("a file", () => {
  const path = `${JSON.stringify(folder)} + "/" + id`;
  const perform = `writeOnce(${path}, async () => "made by " + process.pid).then(() => files.readFile(${path}, "utf8"))`;
  const FILE: Program = { name: "file", perform, calls: 4 };

  test.concurrent.for(casesOf(FILE))(
    "the file example writes a complete file and never replaces it if %s call %i",
    async (fault, { expect }) => {
      const { id, said } = await runWithFault(FILE, fault);
      const text = readFileSync(join(folder, String(id)), "utf8");
      expect(text).toMatch(/^made by \d+$/);
      expect(new Set(said)).toEqual(new Set([text]));
    },
  );

  test("the file example overwrites the file if it uses `rename` instead of `link`", async () => {
    const change = ["link(draft", "files.rename(draft"] as const;
    const { said } = await runWithFault({ ...FILE, change }, ["stopped before", 2]);
    expect(new Set(said.filter((text) => text.startsWith("made by"))).size).toBe(2);
  });
});

describe("a nightly job", () => {
  const JOB: Program = { name: "job", perform: 'closeDay(id, async () => "report")', calls: 2 };

  test.concurrent.for(casesOf(JOB))(
    "the nightly job example writes exactly one report if %s call %i",
    async (fault, { expect }) => {
      const { id } = await runWithFault(JOB, fault);
      const { rows } = await db.query("SELECT FROM reports WHERE day = $1", [String(id)]);
      expect(rows.length).toBe(1);
    },
  );
});
