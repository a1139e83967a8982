/** What a node makes of answers that say no: an error is not proof that nothing was executed. */
import { setImmediate } from "node:timers/promises";

import { describe, expect, test } from "vitest";

import { VirtualClock } from "../../../lab/sim/virtual-clock.ts";
import type { ServerInfo } from "../../../src/fleet/guard/node-status.ts";
import { RedisNode } from "../../../src/fleet/redis-node.ts";
import { argumentsOf } from "../../../src/node/wire/commands.ts";
import { OWN_KEYS } from "../../../src/node/key-names.ts";
import type { Vote } from "../../../src/node/lock-node.ts";
import { CALL_HEAD, CALL_REST } from "../../../src/node/wire/opcodes.ts";
import { type Connection, ConnectionEndedError } from "../../../src/redis/connection.ts";
import { ReplicaWaits } from "../../../src/redis/requests/replica-waits.ts";
import { RequestQueue } from "../../../src/redis/requests/request-queue.ts";
import { admissionOf } from "../support/admission.ts";
import { troubleOf } from "../../../src/redis/trouble.ts";
import { admittedAs, infoOf, safetyOf } from "../support/guarded-nodes.ts";
import { markerOf } from "../support/markers.ts";

function nodeOver(
  connection: Partial<Connection>,
  waitReplicas = 0,
  read: (server: ServerInfo) => void = () => {},
  restartGuard: "strict" | "trust" = "strict",
  serverMode: "standalone" | "cluster" = "standalone",
): RedisNode {
  const whole: Connection = {
    name: "n1",
    keyPrefix: "",
    isReady: true,
    server: undefined,
    read: ({ ask }) => ask(whole),
    lastError: troubleOf(""),
    phase: "open",
    authority: {
      kind: "address",
      confirm: () => Promise.resolve({ epoch: 0 }),
      reachedAgoMs: () => 0,
    },
    session: 1,
    open: () => {},
    redial: () => {},
    call: () => Promise.reject(new Error("not asked for")),
    run: () => {},
    close: () => Promise.resolve(),
  };
  const replicas = new ReplicaWaits(whole, new VirtualClock());
  Object.assign(whole, {
    server: { queue: new RequestQueue(), replicas, identify: () => {}, connection: {} },
  });
  return new RedisNode(
    // Accessors stay what they are.
    Object.defineProperties(whole, Object.getOwnPropertyDescriptors(connection)),
    {
      safety: safetyOf({ waitReplicas, nodeTimeoutMs: 250, restartGuard, serverMode }),
      index: 0,
      fleetSize: 3,
      ownKeys: OWN_KEYS,
      nodeTime: {
        estimateUs: () => 0,
        nodeUs: () => 0,
        observe: () => {},
        noteTrip: () => {},
        promptAt: () => -Infinity,
      },
      forgetAfterMs: Infinity,
    },
    new VirtualClock(),
    {
      read: (_guard, found) => read(found),
      changed: () => {},
      permitted: () => {},
      needsChanged: () => {},
      activity: { use: () => {} },
    },
  );
}

function admit({ guard }: RedisNode): void {
  const marker = markerOf("run:id", 0, { declared: "init" });
  guard.noteReading(infoOf({ marker, askedAt: Infinity }));
  guard.become(admittedAs(infoOf({ marker }), marker));
}

function nodeWhoseCallsFail(error: Error): RedisNode {
  return nodeOver({
    call: () => Promise.reject(error),
    run: (_script, _call, _answered, failed) => queueMicrotask(() => failed(error)),
  });
}

test.each([
  [new ConnectionEndedError(), "unreachable"],
  [new Error("ERR upstream failure"), "error"],
  [new Error("OOM command not allowed when used memory > 'maxmemory'."), "error"],
])("after %s, treats every request in the batch as possibly executed", async (error, reason) => {
  const node = nodeWhoseCallsFail(error);
  const ask = (key: string) =>
    new Promise<Vote>((resolve) =>
      node.ask({ op: "release", keys: [key], holder: "o#1", proposal: 1, wakes: true }, resolve),
    );
  const votes = await Promise.all(["a", "b", "c"].map(ask));
  for (const vote of votes)
    expect(vote).toEqual({ kind: "faulted", reason, ...troubleOf(error), sent: true });
});

test.each([
  ["sends WAIT on the connection that wrote the lock", 1, { kind: "granted" }, ["WAIT"]],
  // The other has written nothing, and all replicas have that.
  ["fails the vote instead of sending WAIT on a new connection", 2, { kind: "faulted", sent: true }, []],
])("%s", async (_, later, expected, commands) => {
  let session = 1;
  let answer: ((votes: unknown) => void) | undefined;
  const asked: string[] = [];
  const node = nodeOver(
    {
      get session() {
        return session;
      },
      call: (command) => Promise.resolve(asked.push(command)),
      run: (_script, _call, answered) => (answer = answered),
    },
    1,
  );
  admit(node);
  const request = { op: "acquire", keys: ["a"], holder: "o#1", proposal: 1, tauUs: 0, ttlMs: 1_000 } as const;
  const vote = new Promise<Vote>((resolve) => node.ask(request, resolve));
  await Promise.resolve();
  session = later;
  answer?.([1, "G"]);
  expect(await vote).toMatchObject(expected);
  expect(asked).toEqual(commands);
});

test("reconnects after an exclusion, a failed admission or an auth or role error, but not after other script errors", async () => {
  const reasons: unknown[] = [];
  let failure = "";
  const node = nodeOver({
    redial: (reason) => reasons.push(reason),
    run: (_script, _call, _answered, failed) => queueMicrotask(() => failed(new Error(failure))),
  });
  const refusedWith = (message: string) => {
    failure = message;
    return new Promise<Vote>((resolve) =>
      node.ask({ op: "release", keys: ["a"], holder: "o#1", proposal: 1, wakes: true }, resolve),
    );
  };
  node.guard.become({ kind: "excluded", detail: "a replica", server: { ...infoOf(), role: "slave" } });
  const mended = [
    "READONLY You can't write",
    "NOPERM this user",
    "NOAUTH Authentication",
    "LOADING Redis is",
  ];
  for (const message of mended) await refusedWith(message);
  for (const message of ["WRONGTYPE Operation", "OOM command not allowed", "ERR upstream failure"])
    await refusedWith(message);
  failure = "ERR of any kind";
  await node.scripts.admit(admissionOf("i"));
  expect(reasons).toEqual([
    "replica",
    "replica",
    "no-permission",
    "needs-password",
    "loading",
    "error-reply",
  ]);
});

const PROOF_AT = Object.keys({ ...CALL_HEAD, ...CALL_REST }).indexOf("provenUntilUs");

test.each([
  ["trust", "once per 100 ms and on every new connection", [0, 1_100_000, 0]],
  ["strict", "on every call", [0, 0, 0]],
] as const)("G11: under %s, verifies the incarnation %s", async (restartGuard, _, expected) => {
  const proofs: number[] = [];
  let session = 1;
  const node = nodeOver(
    {
      get session() {
        return session;
      },
      run: (_script, call, answered) => {
        const [keys, ...rest] = argumentsOf(call);
        proofs.push(Number(rest[Number(keys) + PROOF_AT]));
        queueMicrotask(() => answered(1_000_000));
      },
    },
    0,
    () => {},
    restartGuard,
  );
  admit(node);
  const request = { op: "acquire", keys: ["a"], holder: "o#1", proposal: 1, tauUs: 0, ttlMs: 1_000 } as const;
  for (session of [1, 1, 2]) await new Promise<Vote>((resolve) => node.ask({ ...request }, resolve));
  expect(proofs).toEqual(expected);
});

test("discards an INFO reply from a connection that has since been replaced", async () => {
  let session = 1;
  const runIds: string[] = [];
  const answers: (() => void)[] = [];
  const node = nodeOver(
    {
      get session() {
        return session;
      },
      call: (command) => {
        const server = `run_id:${String(session).repeat(40)}`;
        return new Promise((resolve) => answers.push(() => resolve(command === "INFO" ? server : [])));
      },
    },
    0,
    ({ runId }) => runIds.push(runId),
  );
  void node.reread();
  session = 2;
  void node.reread();
  for (const answer of answers) answer();
  await setImmediate();
  expect(runIds).toEqual(["2".repeat(40)]);
});

test.each([
  ["before", 1, 0],
  ["after", -1, 1],
])("only a reading that came after the admission can undo it: %s", async (_, admittedAt, judged) => {
  const readings: ServerInfo[] = [];
  const call = (command: string) => Promise.resolve(command === "INFO" ? `run_id:${"1".repeat(40)}` : []);
  const node = nodeOver({ call }, 0, (server) => readings.push(server));
  const reading = node.reread();
  const marker = markerOf("run:id", 0);
  node.guard.become(admittedAs(infoOf({ marker, answeredAt: admittedAt }), marker));
  await reading;
  expect(readings).toHaveLength(judged);
});

test.each([
  ["cluster", true],
  ["standalone", false],
] as const)("the periodic check of an unadmitted %s node rereads INFO: %s", (mode, readsInfo) => {
  const asked: string[] = [];
  const call = (command: string) => new Promise(() => asked.push(command));
  const node = nodeOver({ call }, 0, undefined, "strict", mode);
  node.guard.become({ kind: "unadmitted", server: {} as ServerInfo, detail: "its id has changed" });
  node.checkMarker();
  expect(asked.includes("INFO")).toBe(readsInfo);
});

describe("after a request has found the server voting", () => {
  const request = { op: "acquire", keys: ["a"], holder: "o#1", proposal: 1, tauUs: 0, ttlMs: 1_000 } as const;

  function askedOnce() {
    const connection = { isReady: true };
    const server = {
      queue: new RequestQueue(),
      replicas: { shortage: undefined as unknown },
      connection: {},
    };
    const node = nodeOver({
      server: server as Connection["server"],
      get isReady() {
        return connection.isReady;
      },
      get phase() {
        return connection.isReady ? "open" : "closed";
      },
    });
    admit(node);
    node.ask(request, () => {});
    const votes: Vote[] = [];
    return { node, connection, server, votes, ask: () => node.ask(request, (vote) => votes.push(vote)) };
  }

  test("the next one is withheld if a replica has gone missing since the first left", async () => {
    const { server, votes, ask } = askedOnce();
    await setImmediate();
    server.replicas.shortage = { acknowledged: 0 };
    ask();
    await setImmediate();
    expect(votes).toMatchObject([{ kind: "faulted", reason: "replicas", sent: false }]);
  });

  test("the next one is withheld if the guard has stopped its votes, even in the same turn", async () => {
    const { node, votes, ask } = askedOnce();
    node.guard.become({ kind: "excluded", detail: "it is a replica", server: undefined });
    ask();
    await setImmediate();
    expect(votes).toMatchObject([{ kind: "faulted", reason: "excluded", sent: false }]);
  });

  test("the next one is withheld if the connection has closed, even in the same turn", async () => {
    const { connection, votes, ask } = askedOnce();
    connection.isReady = false;
    ask();
    // A request in the queue would now be sent.
    connection.isReady = true;
    await setImmediate();
    expect(votes).toMatchObject([{ kind: "faulted", reason: "unreachable", sent: false }]);
  });
});
