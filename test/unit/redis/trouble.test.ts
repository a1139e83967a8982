/** An error gets its cause once, and no name, path or key of a user can change what follows from it. */
import * as fc from "fast-check";
import { expect, test } from "vitest";

import type { Cause } from "../../../src/support/cause.ts";
import { valkeyGlide } from "../../../src/integrations/clients/valkey-glide.ts";
import { type ClientAdapter, createLocker } from "../../../src/index.ts";
import { Simulation } from "../../../lab/sim/index.ts";
import type { Dialler, Session } from "../../../src/redis/connection.ts";
import { remedyFor, withRemedy } from "../../../src/redis/remedies.ts";
import { troubleOf } from "../../../src/redis/trouble.ts";
import { failure } from "../../harness/failure.ts";

test.each([
  "WRONGPASS invalid username-password pair or user is disabled.",
  "NOAUTH Authentication required.",
  "NOPERM User lock has no permissions to run the 'evalsha' command",
  "NOPERM this user has no permissions to access one of the keys",
  "self-signed certificate in certificate chain",
  "unable to verify the first certificate",
  "certificate has expired",
  "unsuitable certificate purpose",
  "Hostname/IP does not match certificate's altnames: IP: 127.0.0.1 is not in the cert's list",
  "0017:error:0A00010B:SSL routines:ssl3_get_record:wrong version number",
  'Unknown RESP type 72 "H". Please report this.',
  'Protocol error, got "H" as reply type byte. Please report this.',
  "ERR DB index is out of range",
  "CROSSSLOT Keys in request don't hash to the same slot",
  "ERR unknown command 'EVALSHA', with args beginning with: ",
  "ERR Unknown Redis command called from script script: 5c1f, on @user_script:4.",
  "ERR Error running script (call to f_5c1f): @user_script:4: @user_script: 4: Unknown Redis command called from Lua script",
  "ERR ACL failure in script: User lock has no permissions to run the 'set' command script: 5c1f, on @user_script:4.",
  "ERR The user executing the script can't run this command or subcommand script: 5c1f, on @user_script:4.",
])("suggests a fix for the error %j", (detail) => {
  const remedy = remedyFor(troubleOf(detail).cause) ?? "none";
  expect(withRemedy(troubleOf(detail))).toBe(`${detail}; ${remedy}`);
});

test.each([
  "ERR This Redis command is not allowed from script script: 5c1f, on @user_script:4.",
  "ERR user_script:35: ERR This Redis command is not allowed from script script: 5c1f",
])("asks nothing of the operator for %j, since the client then sends INFO itself", (detail) => {
  expect(troubleOf(detail).cause).toBe("no-info-in-scripts");
  expect(withRemedy(troubleOf(detail))).toBe(detail);
});

test.each([
  "connect ECONNREFUSED 127.0.0.1:6379",
  "getaddrinfo ENOTFOUND redis-1",
  "getaddrinfo EAI_AGAIN redis-1",
  "getaddrinfo ENOTFOUND certificate-store",
  "connect ETIMEDOUT",
  "read ECONNRESET",
  "LOADING Redis is loading the dataset in memory",
  "MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.",
  "READONLY You can't write against a read only replica.",
  "OOM command not allowed when used memory > 'maxmemory'.",
  "BUSY Redis is busy running a script.",
  "NOREPLICAS Not enough good replicas to write.",
  "TRYAGAIN Multiple keys request during rehashing of slot",
  "NOSCRIPT No matching script.",
  "ERR max number of clients reached",
  "connected, but silent for 2000 ms",
  "the connection was closed",
  "waits for its admission",
])("treats the error %j as transient, and suggests no fix", (detail) => {
  expect(remedyFor(troubleOf(detail).cause)).toBeUndefined();
  expect(withRemedy(troubleOf(detail))).toBe(detail);
});

const IN_OLD_SCRIPT = "ERR Error running script (call to f_5c1f): @user_script:4: @user_script: 4: -";

test("an error inside a script never says that the server has executed nothing", () => {
  for (const word of ["MOVED", "ASK", "TRYAGAIN", "CLUSTERDOWN", "NOSCRIPT"])
    expect(troubleOf(`${IN_OLD_SCRIPT}${word} 1`).cause).toBe("error-reply");
});

test("the code of an error counts if its text is unknown", () => {
  const withCode = (code: string) => troubleOf(Object.assign(new Error("failed"), { code })).cause;
  expect(["CERT_REVOKED", "ECONNREFUSED", "EACCES"].map(withCode)).toEqual([
    "certificate",
    "nothing-listens",
    "other",
  ]);
});

/** Errors as Node and Redis word them. NAME stands for a host, path, user, key or command. */
const ERRORS: readonly (readonly [string, Cause])[] = [
  ["connect ENOENT /run/NAME.sock", "other"],
  ["connect EACCES NAME", "other"],
  ["connect ECONNREFUSED /run/NAME.sock", "nothing-listens"],
  ["getaddrinfo ENOTFOUND NAME", "no-route"],
  ["getaddrinfo EAI_FAIL NAME", "other"],
  [
    "Hostname/IP does not match certificate's altnames: Host: NAME. is not in the cert's altnames",
    "certificate",
  ],
  ["WRONGPASS invalid username-password pair for NAME", "wrong-password"],
  ["NOPERM User NAME has no permissions to access the 'NAME' key", "no-permission"],
  ["ERR ACL failure in script: User NAME has no permissions to run the 'set' command", "no-permission"],
  ["ERR unknown command 'NAME'", "unknown-command"],
  ["ERR no such key 'NAME'", "error-reply"],
  ["MOVED 3999 NAME:6379", "moved"],
  [`${IN_OLD_SCRIPT}OOM command not allowed for 'NAME'`, "out-of-memory"],
];

/** Every word of an error that has a cause, and the phrases that releases have looked for. */
const PHRASES = [
  ...ERRORS.map(([text]) => text.replaceAll("NAME", "x")),
  ..."issuer certificate altnames CERT_ NOAUTH WRONGPASS NOPERM DENIED MOVED CROSSSLOT CLUSTERDOWN".split(
    " ",
  ),
  ..."ECONNREFUSED ENOTFOUND ETIMEDOUT LOADING READONLY OOM AuthenticationFailed self-signed".split(" "),
  "this port expects TLS",
  "Sentinel a: NOAUTH",
  "unknown command",
  "unsupported command",
  "command is not allowed from script",
  "DB index is out of range",
  "wrong version number",
];
const names = fc
  .array(
    fc.oneof({ weight: 4, arbitrary: fc.constantFrom(...PHRASES) }, fc.stringMatching(/^[a-z .:;'/-]{1,3}$/)),
    { minLength: 1, maxLength: 3 },
  )
  .map((parts) => `<${parts.join(" ")}>`);
const errors = fc.constantFrom(...ERRORS);

test("no name in an error changes its cause", async () => {
  const bare = names.map((name) => name.slice(1, -1));
  await fc.assert(
    fc.property(errors, bare, ([text, cause], name) => {
      expect(troubleOf(new Error(text.replaceAll("NAME", name))).cause).toBe(cause);
    }),
    { numRuns: 2_000 },
  );
});

const rejecting = (text: string) => () => Promise.reject(new Error(text));
const replying = (text: string) => (): Promise<Session> =>
  Promise.resolve({ send: rejecting(text), subscribe: rejecting(text) });

function behindSentinel(name: string, open: () => Promise<Session>): ClientAdapter & Dialler {
  const settings = () => ({ listed: [{ host: name, port: 26_379 }], discovers: false });
  return { name, open, sentinels: { primaryName: name, settings, translated: (address) => address, open } };
}

function throughGlide(name: string, text: string): ClientAdapter {
  const createClient = rejecting(
    `Connection error: Standalone(Received error for address \`${name}:1\`: ${text}\n)`,
  );
  const glide = valkeyGlide(
    Object.assign(() => {}, { createClient }),
    { addresses: [{ host: name }] },
  );
  // Without `connectsTo`, so that nothing looks the name up.
  return {
    name,
    open: ({ ended, signal, connectTimeoutMs }) => glide.open({ ended, signal, connectTimeoutMs }),
  };
}

/** The ways in which an error reaches a locker. */
const WAYS: Record<string, (name: string, text: string) => ClientAdapter> = {
  "a dial": (name, text) => ({ name, open: rejecting(text) }),
  "the end of a session": (name, text) => ({
    name,
    open: ({ ended }) => new Promise(() => queueMicrotask(() => ended(text))),
  }),
  "a reply": (name, text) => ({ name, open: replying(text) }),
  "a Sentinel's dial": (name, text) => behindSentinel(name, rejecting(text)),
  "a Sentinel's reply": (name, text) => behindSentinel(name, replying(text)),
  GLIDE: throughGlide,
};

/** The state, the error with its advice, and how long the call has waited, in virtual time. */
async function outcomeOf(adapter: ClientAdapter, key: string, mode: "single" | "cluster"): Promise<string> {
  const simulation = new Simulation({ seed: "names", nodes: 1 });
  const seed = { ...adapter, at: () => adapter };
  simulation.names.set("node", () => seed);
  const locker = simulation.startHost("a").createLocker({ mode, knows: ["node"], waitMs: 300 });
  const { message } = await simulation.run(failure(locker.acquire(key)), 10_000);
  return `${locker.nodes()[0]?.state} after ${simulation.clock.now()} ms: ${message}`;
}

test.each(Object.entries(WAYS))(
  "no name changes the state, the advice or the wait after %s",
  async (_, way) => {
    const outcome = async (text: string, name: string, isCluster: boolean) => {
      const adapter = way(name, text.replaceAll("NAME", name));
      const said = await outcomeOf(
        adapter,
        name,
        isCluster && !("sentinels" in adapter) ? "cluster" : "single",
      );
      return said.replaceAll(name, "NAME").replaceAll(/slot \d+/g, "slot");
    };
    await fc.assert(
      fc.property(errors, names, fc.boolean(), async ([text], name, isCluster) => {
        expect(await outcome(text, name, isCluster)).toBe(await outcome(text, "<orders>", isCluster));
      }),
      { numRuns: 25 },
    );
  },
);

test.each(["certificate has expired", "WRONGPASS for the vault", "connect ECONNREFUSED 127.0.0.1:8200"])(
  "the error %j of the function for credentials gets no advice about the server",
  async (text) => {
    const node = { path: "/nowhere/redis.sock", credentials: rejecting(text) };
    await using locker = createLocker({ mode: "single", nodes: [node] });
    const { message: outcome } = await failure(locker.acquire("k", { waitMs: 1 }));
    expect(outcome).toContain(`not connected: ${text}\ncode:`);
    expect(outcome).not.toContain("waiting will not help");
  },
);
