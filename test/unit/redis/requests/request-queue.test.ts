/** Batches respect the script's size limit, keep requests in order, and return each request's own vote. */
import { describe, expect, test } from "vitest";

import type { Vote } from "../../../../src/node/lock-node.ts";
import { RequestQueue, type Sender } from "../../../../src/redis/requests/request-queue.ts";
import { encodeRequest, type EncodedRequest } from "../../../../src/node/wire/script-codec.ts";

/** Lua's limit for the arguments of a function. */
const LUA_VALUES_MAX = 8_000;

function nodeWith(send: Sender["send"], isOnly = false, queue = new RequestQueue()) {
  const sender: Sender = { batches: [], unwritten: 0, isOnly, send };
  return { put: queue.put.bind(queue, sender), drain: () => queue.drain(sender) };
}

test("nodes that share a socket take turns, and each batch holds only one node's requests", async () => {
  const queue = new RequestQueue();
  const calls: string[] = [];
  for (const [name, count] of [
    ["a", 130],
    ["b", 1],
  ] as const) {
    const node = nodeWith(({ length }) => calls.push(`${name} ${length}`), false, queue);
    for (let each = 0; each < count; each++) node.put(request(name, 1), () => {});
  }
  await nextTurn();
  expect(calls).toEqual(["a 64", "b 1", "a 64", "a 2"]);
});

function request(name: string, keys: number): EncodedRequest {
  const names = Array.from({ length: keys }, (_, index) => `${name}:${index}`);
  return encodeRequest({ op: "leave", keys: names, waiter: name }, 1_000);
}

test.each([
  [200, 1],
  [200, 64],
])("splits %i requests of %i keys into batches within Lua's argument limit", async (count, keys) => {
  const calls: (readonly EncodedRequest[])[] = [];
  const node = nodeWith((requests, answer) => {
    calls.push(requests);
    queueMicrotask(() =>
      answer(
        requests.map(({ fields }): Vote => ({
          kind: "faulted",
          reason: "error",
          detail: fields,
          sent: true,
        })),
      ),
    );
  });
  const all = Array.from({ length: count }, (_, index) => request(`r${index}`, keys));
  const votes = await Promise.all(all.map((each) => new Promise<Vote>((resolve) => node.put(each, resolve))));
  expect(votes.map((vote) => "detail" in vote && vote.detail)).toEqual(all.map(({ fields }) => fields));
  expect(calls.flat()).toEqual(all);
  for (const call of calls)
    expect(call.reduce((sum, { keyCount }) => sum + keyCount, 0)).toBeLessThan(LUA_VALUES_MAX / 2);
});

const WAITING_MAX = 250_000;
/** The bound of limit.ts. */
const UNDER_WAY_MAX = 32 * 64;

describe("a node that does not answer", () => {
  interface Call {
    readonly requests: readonly EncodedRequest[];
    readonly answer: (votes: readonly Vote[]) => void;
  }

  function flooded(count: number): {
    calls: Call[];
    votes: (Vote | undefined)[];
    put: (more: number) => void;
  } {
    const calls: Call[] = [];
    const node = nodeWith((requests, answer) => calls.push({ requests, answer }));
    const votes: (Vote | undefined)[] = [];
    const put = (more: number) => {
      for (const end = votes.length + more; votes.length < end;) {
        const index = votes.push(undefined) - 1;
        node.put(request(`r${index}`, 1), (vote) => {
          if (votes[index] !== undefined) throw new Error(`request ${index} was answered twice`);
          votes[index] = vote;
        });
      }
    };
    put(count);
    return { calls, votes, put };
  }

  const echo = ({ requests, answer }: Call): void =>
    answer(requests.map(({ fields }) => ({ kind: "faulted", reason: "error", detail: fields, sent: true })));

  test(
    "bounds a silent node's in-flight and queued requests, and fails further requests immediately",
    { tags: "slow" },
    async () => {
      const { calls, votes, put } = flooded(WAITING_MAX);
      await nextTurn();
      expect(calls.flatMap(({ requests }) => requests)).toHaveLength(UNDER_WAY_MAX);
      put(UNDER_WAY_MAX + 10);
      await nextTurn();
      expect(calls.flatMap(({ requests }) => requests)).toHaveLength(UNDER_WAY_MAX);
      const told = votes.filter((vote) => vote !== undefined);
      expect(told).toHaveLength(10);
      for (const vote of told)
        expect(vote).toMatchObject({ kind: "faulted", reason: "backlog", sent: false });
    },
  );

  test("sends a backlog in order and exactly once, even if replies arrive out of order", async () => {
    const { calls, votes } = flooded(30_000);
    const done = new Set<Call>();
    await nextTurn();
    for (let answered = 0; answered < calls.length; answered++) {
      const open = calls.filter((call) => !done.has(call));
      const call = open[answered % 2 === 0 ? open.length - 1 : 0];
      if (call === undefined) break;
      done.add(call);
      echo(call);
      await nextTurn();
    }
    expect(calls.flatMap(({ requests }) => requests.map(({ fields }) => fields))).toEqual(
      votes.map((_, index) => request(`r${index}`, 1).fields),
    );
    expect(votes.map((vote) => vote !== undefined && "detail" in vote && vote.detail)).toEqual(
      votes.map((_, index) => request(`r${index}`, 1).fields),
    );
  });
});

test("a closing node flushes its requests even if another node has filled the socket", async () => {
  const queue = new RequestQueue();
  const sizes: number[] = [];
  const stalled = nodeWith(() => {}, false, queue);
  const closing = nodeWith(({ length }) => sizes.push(length), false, queue);
  for (let each = 0; each < 2 * UNDER_WAY_MAX; each++) stalled.put(request("a", 1), () => {});
  await nextTurn();
  for (let each = 0; each < 65; each++) closing.put(request("b", 1), () => {});
  await nextTurn();
  expect(sizes).toEqual([]);
  closing.drain();
  expect(sizes).toEqual([64, 1]);
});

describe("batching for a single node", () => {
  const sizesFor = async (count: number): Promise<number[]> => {
    const calls: number[] = [];
    const node = nodeWith((requests) => calls.push(requests.length), true);
    for (let index = 0; index < count; index++) node.put(request(`r${index}`, 1), () => {});
    await nextTurn();
    return calls;
  };

  test.each([
    [1, [1]],
    [2, [1, 1]],
    [7, [1, 1, 2, 3]],
    [30, [1, 1, 2, 4, 8, 14]],
  ])("pipelines %i simultaneous requests to a single node in small batches", async (count, sizes) => {
    expect(await sizesFor(count)).toEqual(sizes);
  });

  test("batches to a single node grow with the requests in flight, up to 64", async () => {
    const sizes = await sizesFor(3_000);
    expect(sizes.reduce((sum, size) => sum + size)).toBe(UNDER_WAY_MAX);
    expect(Math.max(...sizes)).toBe(64);
    expect(sizes.slice(0, -1)).toEqual(sizes.slice(0, -1).sort((a, b) => a - b));
  });
});

test("throws if a script call gets two replies or the wrong number of votes", async () => {
  let answer: (votes: readonly Vote[]) => void = () => {};
  const heard: Vote[] = [];
  const outbox = nodeWith((_, answered) => (answer = answered));
  for (const name of ["a", "b"]) outbox.put(request(name, 1), (vote) => heard.push(vote));
  await nextTurn();
  const granted: Vote = { kind: "granted", nowUs: 1 };
  expect(() => answer([granted])).toThrow("bug: 1 votes for 2 requests");
  answer([granted, granted]);
  expect(() => answer([granted, granted])).toThrow("bug: a script call was answered twice");
  expect(heard).toEqual([granted, granted]);
});

function nextTurn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
