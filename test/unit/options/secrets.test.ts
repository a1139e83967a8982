/** No message shows a secret, whatever form the value has and wherever it was put. */
import { inspect } from "node:util";

import * as fc from "fast-check";
import { expect, onTestFinished, test, vi } from "vitest";

import {
  createLocker,
  loadConfig,
  type LockerOptions,
  type Observer,
  logObserver,
} from "../../../src/index.ts";
import { OPTIONS } from "../../../src/options/settings.ts";
import { VARIABLES } from "../../../src/options/variable-names.ts";
import { shown, shownName } from "../../../src/support/text.ts";
import { extent } from "../../harness/extent.ts";
import { leaksIn, valuesWithSecret } from "../../harness/secrets.ts";

const RUNS = { numRuns: extent(300, 3_000) };

/** These are text that the user chose to be seen. */
const NAMES: readonly string[] = ["keyPrefix", "owner"];

/** Everything that a program could log: the error, or the nodes, events and log lines of a locker whose only attempt failed. */
async function saidAbout(optionsOf: () => unknown): Promise<string> {
  const said: unknown[] = [];
  const log = logObserver({ all: true, write: (line) => said.push(line) });
  try {
    const options = optionsOf() as LockerOptions;
    const observer: Observer = (event) => void said.push(event, log(event));
    // With a timeout of its own, a single try waits for no outage.
    await using locker = createLocker({ observer, nodeTimeoutMs: 250, ...options });
    said.push(locker.nodes());
    await locker.using("k", { waitMs: 0 }, () => {});
  } catch (error) {
    said.push(error);
  }
  return inspect(said, { depth: 10, showHidden: true, maxStringLength: null });
}

function collectWarnings(): () => string {
  const spy = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
  onTestFinished(() => spy.mockRestore());
  return () => inspect(spy.mock.calls.splice(0), { depth: 10, maxStringLength: null });
}

test("a secret in any form of address appears in no error, event, log line or warning", async () => {
  const warnings = collectWarnings();
  const places = fc.constantFrom<(value: string) => unknown>(
    (value) => ({ mode: "single", nodes: [value] }),
    (value) => ({ mode: "cluster", nodes: [value] }),
    (value) => ({ mode: "single", nodes: value }),
    (value) => ({ mode: "single", nodes: [{ host: value, port: 1 }] }),
    (value) => ({ mode: "single", nodes: [{ host: "127.0.0.1", port: value }] }),
    (value) => ({ mode: "single", nodes: [{ [value]: 1 }] }),
    (value) => ({ mode: "single", nodes: [{ sentinels: [{ host: value, port: 1 }], name: "locks" }] }),
    (value) => loadConfig({ env: { HOLDFAST_MODE: "quorum", HOLDFAST_NODES: value } }),
    (value) => loadConfig({ env: { HOLDFAST_MODE: "single", HOLDFAST_SHARDS: `eu=${value}` } }),
    (value) =>
      loadConfig({ env: { HOLDFAST_MODE: "single", HOLDFAST_SHARDS: `${value},eu=redis://127.0.0.1:1` } }),
  );
  const property = fc.property(valuesWithSecret, places, async (given, place) => {
    const said = await saidAbout(() => place(given.value));
    expect(leaksIn(said + warnings(), given), said).toEqual([]);
  });
  await fc.assert(property, RUNS);
});

test(
  "a secret in the wrong option or variable appears in no error or warning",
  { tags: "slow" },
  async () => {
    const warnings = collectWarnings();
    const options = Object.keys(OPTIONS).filter((option) => !NAMES.includes(option));
    const variables = VARIABLES.filter(([option]) => !NAMES.includes(option)).map(([, name]) => name);
    const inEnv = (env: object) => loadConfig({ env: { HOLDFAST_MODE: "memory", ...env } });
    const places = fc.constantFrom<(value: string) => unknown>(
      ...options.map((option) => (value: string) => ({ mode: "memory", [option]: value })),
      ...[...variables, "HOLDFAST_CONFIG"].map((name) => (value: string) => inEnv({ [name]: value })),
      (value) => ({ mode: "memory", [value]: 1 }),
      (value) => inEnv({ [`HOLDFAST_NODES: ${value}`]: "1" }),
    );
    const property = fc.property(valuesWithSecret, places, async (given, place) => {
      const said = await saidAbout(() => place(given.value));
      expect(leaksIn(said + warnings(), given), said).toEqual([]);
    });
    await fc.assert(property, { numRuns: 5 * RUNS.numRuns });
  },
);

test.each([
  "qourum",
  "first_use",
  "ttlMs",
  "10 s",
  "10.000",
  "-5",
  "1e3",
  "localhost:6379",
  "redis://cache-1.example.com:6379/2",
  "[::1]:6379",
  "/etc/holdfast/Config2.json",
  "config.json",
  "${REDIS_URL}",
  "${ttl}ms",
  "$REDIS_URL",
  "$(TTL)",
  "%REDIS_URL%",
  "{{ .Values.redis }}",
  "${{ secrets.REDIS_URL }}",
  "<your-host>",
  "${HOME}/holdfast",
  "first use",
  "ten seconds",
  "1m30s",
  "10 000",
  "60 * 1000",
  '"strict',
  "strict,",
  "=5000",
])("shows the harmless value %j", (value) => {
  expect(shown(value)).toBe(JSON.stringify(value));
});

test.each([
  ["localhost:6379,password=word,ssl=False", "localhost:6379,***"],
  ["redis-cli -h host -a word", "***"],
  ["app:word", "***"],
  ["rediss://app:word@host:6379/0?token=word", "rediss://***@host:6379/0?***"],
])("masks %j, even though its password is a plain word", (value, expected) => {
  expect(shown(value).split(" (hidden")[0]).toBe(JSON.stringify(expected));
});

test.each([
  ["redis://app:word@${HOST}:${PORT}", "; it has the unexpanded ${HOST})"],
  ["${REDIS_URL:-redis://:word@host}", "; it has what looks like an unexpanded variable)"],
  ["$uperword", "; it has what looks like an unexpanded variable)"],
  ['"redis://:word@host', "; it has a quote)"],
  ["strict\nPASSWORD=word", "; it has a line break)"],
  ["5000 // a word", "; it has a comment)"],
  ["REDIS_URL=redis://:word@host", "; it has a NAME= before the value)"],
  ["auth word", "; it has a space)"],
  ["stri\u200bct:word", "; it has a character that is not ASCII)"],
  ["app:word", " (hidden, since it may hold a secret)"],
])("says what is wrong with the hidden value %j", (value, remark) => {
  expect(shown(value).slice(-remark.length)).toBe(remark);
  expect(shown(value)).not.toContain("word");
});

test.each([
  "sync:redis://db:7000?password=Zq8x",
  "sync:redis://db:7000/0?tls=1&sentinelPassword=Zq8x",
  "sync:db:7000,Password=Zq8x,ssl=True",
  "sync:redis://app:Zq8x@db",
])("neither the log nor an error shows the password in the key %j", async (key) => {
  const lines: string[] = [];
  const observer = logObserver({ all: true, write: (line) => lines.push(line) });
  await using locker = createLocker({ mode: "memory", observer });
  await using _ = await locker.acquire(key);
  await locker.acquire(key, { waitMs: 0 }).catch((error: Error) => lines.push(error.message));
  expect(lines.filter((line) => line.includes('"sync:'))).toHaveLength(3);
  expect(lines.join()).not.toContain("Zq8x");
});

test("shows a lock key whole, except for the credentials of a URL", () => {
  expect(shownName("sync:redis://app:word")).toBe('"sync:redis://app:***"');
  expect(shownName("crawl:https://host/?page=2&access_token=word")).toBe(
    '"crawl:https://host/?page=2&access_token=***"',
  );
  expect(shownName("order:{a1B2}:7f3c")).toBe('"order:{a1B2}:7f3c"');
  expect(shownName("crawl:https://app:word@host/page")).toBe('"crawl:https://***@host/page"');
});

test.each([
  "tenant://acme:invoices",
  "cache://orders:eu:42",
  "https://registry.example:4873/@acme/ui",
  "https://social.example/@alice?pageToken=2",
  "https://[::1]:8443/?to=bob@example.com",
  "mail://alice@example.com",
])("the key %s has no secret, and appears whole", (key) => {
  expect(shownName(key)).toBe(`"${key}"`);
});

test.each([
  "rediss://app:12/word@host",
  "ftp://app:a/word@host",
  "https://word@host",
  "https://a/?b=ftp://c:word@d",
])("the login in the key %s is masked", (key) => {
  expect(shownName(key)).not.toContain("word");
});
