/** The programs of docs/once.md, and the web guides that charge with them, through a killed holder and a restart. */
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { PGlite } from "@electric-sql/pglite";
import { afterAll, beforeAll, test } from "vitest";

import {
  deployGuide,
  type Deployment,
  type GuideOptions,
  type Machine,
  programIn,
} from "../../harness/guide.ts";
import { besidesTimeouts, callThroughFaults, overlapsIn } from "./calls.ts";

const folder = mkdtempSync(join(tmpdir(), "once-"));
let db: PGlite;
/** Each test has its own range of rows. */
let firstFreeId = 0;
const IDS = 2_000;

beforeAll(async () => {
  db = await PGlite.create();
  const page = readFileSync(new URL("../../../docs/once.md", import.meta.url), "utf8");
  await db.exec(`
    CREATE TABLE invoices (id int PRIMARY KEY, amount int NOT NULL);
    ${/```sql\n(ALTER TABLE.*?)```/s.exec(page)?.[1]};
    CREATE TABLE mails (id int PRIMARY KEY, address text, body text, state text DEFAULT 'new');
    CREATE TABLE reports (day text PRIMARY KEY, report text);
    INSERT INTO invoices (id, amount) SELECT id, id FROM generate_series(0, ${10 * IDS}) id;
    INSERT INTO mails (id, address) SELECT id, id FROM generate_series(0, ${10 * IDS}) id;
  `);
});
afterAll(async () => {
  await db.close();
  rmSync(folder, { recursive: true });
});

type Provider = (machine: Machine, body: never, idempotencyKey: string) => Promise<unknown>;

/** Gives the program a database, and a `fetch` that reaches only `provider`. */
function deploy(
  program: string,
  provider: Provider,
  { setup = "", ...options }: GuideOptions,
): Promise<Deployment> {
  return deployGuide(program, {
    ...options,
    stubs: { provider, query: (_, sql: string, values: unknown[]) => db.query(sql, values) },
    modules: {
      db: "export const db = { query };",
      payment: programIn("once/payment.ts").replace("db.ts", "db.mjs"),
    },
    setup: `${setup}
      globalThis.fetch = (url, { body, headers }) =>
        provider(JSON.parse(body), headers?.["idempotency-key"]).then(() => new Response());`,
  });
}

/** All machines ask for the same ID until one call says that it's finished. Resolves to the finished IDs. */
async function finishInTurn(site: Deployment, finish: (machine: Machine, id: number) => Promise<boolean>) {
  const first = firstFreeId;
  firstFreeId += IDS;
  let next = first;
  const calls = await callThroughFaults(site, async (machine) => {
    const id = next;
    if (await finish(machine, id)) next = Math.max(next, id + 1);
  });
  return {
    ids: Array.from({ length: next - first }, (_, index) => first + index),
    errors: besidesTimeouts(calls),
  };
}

const ports = new WeakMap<Machine, Promise<number>>();

/** A 409 means that another request is at it. */
function overHttp(listen: string) {
  return async (machine: Machine, id: number): Promise<boolean> => {
    if (!ports.has(machine))
      ports.set(machine, machine.run(`${listen}.then((server) => server.address().port)`));
    const url = `http://127.0.0.1:${await ports.get(machine)}/invoices/${id}/charge`;
    const response = await fetch(url, { method: "POST" });
    const text = await response.text();
    if (response.status !== 200 && response.status !== 409) throw new Error(`${response.status} ${text}`);
    return response.ok && text.includes("charged");
  };
}

const byCall = (call: string) => async (machine: Machine, id: number) =>
  (await machine.run(`${call}(${id})`)) === "charged";

test.concurrent.for([
  ["once/payment.ts", byCall("pay")],
  ["nest-module.ts", byCall("app.get(Invoices).charge")],
  [
    "express-handler.ts",
    overHttp(
      'new Promise((resolve) => { const server = app.listen(0, "127.0.0.1", () => resolve(server)); })',
    ),
  ],
  ["fastify-plugin.ts", overHttp('app.listen({ host: "127.0.0.1", port: 0 }).then(() => app.server)')],
] as const)(
  "%s: every invoice is charged once, by one process at a time",
  async ([program, finish], { expect }) => {
    const charges = new Map<string, number>();
    const charge = (machine: Machine, { amount }: { amount: number }, key: string) => {
      charges.set(key, amount); // The money has moved when a fault strikes.
      return site.work(machine, String(amount));
    };
    const setup =
      program === "once/payment.ts"
        ? ""
        : 'import { chargeOnce } from "./payment.mjs"; globalThis.chargeOnce = chargeOnce;';
    await using site: Deployment = await deploy(program, charge, { setup });
    const { ids, errors } = await finishInTurn(site, finish);
    expect([errors, overlapsIn(site), [...charges.values()]]).toEqual([[], [], ids]);
    const { rows } = await db.query("SELECT DISTINCT state FROM invoices WHERE id = ANY($1)", [ids]);
    expect(rows).toEqual([{ state: "charged" }]);
  },
);

test.concurrent("every email is sent once, and only the killed sender's is in doubt", async ({ expect }) => {
  const sent: number[] = [];
  const send = (machine: Machine, { address }: { address: string }) => {
    sent.push(Number(address));
    return site.work(machine, address);
  };
  await using site: Deployment = await deploy("once/mail.ts", send, {});
  const { ids, errors } = await finishInTurn(site, (machine, id) =>
    machine.run(`sendMail(${id}).then(() => true)`),
  );
  expect([errors, sent]).toEqual([[], ids]);
  const { rows } = await db.query("SELECT state FROM mails WHERE id = ANY($1) AND state <> 'sent'", [ids]);
  expect(rows).toEqual([{ state: "sending" }]);
});

test.concurrent.for([
  ["file", "once/file.ts", (id: number) => `writeOnce(${JSON.stringify(join(folder, String(id)))}, MAKE)`],
  ["report", "once/job.ts", (id: number) => `closeDay("${id}", MAKE)`],
] as const)("every %s is made and stored once", async ([kind, program, callOf], { expect }) => {
  const made: number[] = [];
  const make = (machine: Machine, id: number) =>
    site.work(machine, String(id)).then(() => `made ${made.push(id)}`);
  await using site: Deployment = await deploy(program, make, {});
  const { ids, errors } = await finishInTurn(site, (machine, id) =>
    machine.run(`${callOf(id).replace("MAKE", `() => provider(${id})`)}.then(() => true)`),
  );
  expect([errors, overlapsIn(site), made]).toEqual([[], [], ids]);
  const storedOf = async (id: number) =>
    kind === "file"
      ? readFileSync(join(folder, String(id)), "utf8")
      : (await db.query<{ report: string }>("SELECT report FROM reports WHERE day = $1", [String(id)]))
          .rows[0]?.report;
  expect(await Promise.all(ids.map(storedOf))).toEqual(ids.map((_, index) => `made ${index + 1}`));
});
