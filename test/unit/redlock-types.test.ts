/** A program written against redlock 5's declarations. The type check is the test; with `"redlock"` as the import it compiles, too. */
import { type Cluster, Redis } from "ioredis";
import { expect, test, vi } from "vitest";

import Redlock, {
  type ClientExecutionResult,
  ExecutionError,
  type ExecutionResult,
  type ExecutionStats,
  Lock,
  type RedlockAbortSignal,
  ResourceLockedError,
  type Settings,
} from "../../src/integrations/redlock/index.ts";

type Routine<T> = (signal: RedlockAbortSignal) => Promise<T>;

class Service extends Redlock {
  readonly released: string[] = [];

  override async acquire(
    resources: string[],
    duration: number,
    _settings?: Partial<Settings>,
  ): Promise<Lock> {
    return new Lock(this, resources, "value", [], Date.now() + duration);
  }

  override async release(lock: Lock, _settings?: Partial<Settings>): Promise<ExecutionResult> {
    this.released.push(...lock.resources);
    return { attempts: [] };
  }

  override using<T>(
    resources: string[],
    duration: number,
    settings: Partial<Settings>,
    routine?: Routine<T>,
  ): Promise<T>;
  override using<T>(resources: string[], duration: number, routine: Routine<T>): Promise<T>;
  override async using<T>(
    _: string[],
    _duration: number,
    third: Partial<Settings> | Routine<T>,
    last?: Routine<T>,
  ) {
    return (last ?? (third as Routine<T>))(new AbortController().signal);
  }
}

function service(): Service {
  const clients: Iterable<Redis | Cluster> = new Set([new Redis({ lazyConnect: true })]);
  return new Service(clients, { retryCount: 0 }, { acquireScript: "ignored" });
}

test("a Redlock subclass that fakes its methods compiles and runs", async () => {
  const redlock = service();
  const lock = await redlock.acquire(["a"], 1_000);
  const origin: Redlock = lock.redlock;
  await lock.release();
  expect([origin === redlock, redlock.released]).toEqual([true, ["a"]]);
  expect(await redlock.using(["a"], 1_000, async ({ error }) => error)).toBeUndefined();
});

test("typed mocks of Redlock's methods compile and run", async () => {
  const redlock: Redlock = service();
  const settings: Parameters<Redlock["acquire"]>[2] = { retryCount: 1 };
  vi.spyOn(redlock, "release").mockResolvedValue({ attempts: [] });
  vi.spyOn(redlock, "acquire").mockImplementation(async (keys: string[]) => ({ resources: keys }) as Lock);
  expect((await redlock.acquire(["a"], 1_000, settings)).resources).toEqual(["a"]);
});

test("release takes an object literal without a cast", async () => {
  const redlock = service();
  const lock = { resources: ["a"], value: "value", expiration: Date.now() };
  await (redlock as Redlock).release(lock);
  expect(redlock.released).toEqual(["a"]);
});

test("Redlock's clients, scripts and statistics have the types of redlock 5", () => {
  const { clients, scripts } = service();
  const [client] = [...clients] as [Redis | Cluster];
  const error = new ResourceLockedError("held");
  const vote: ClientExecutionResult = { client, vote: "against", error };
  const votesAgainst = new Map([[vote.client, vote.error]]);
  const stats: ExecutionStats = { membershipSize: 1, quorumSize: 1, votesFor: new Set(), votesAgainst };
  expect([...stats.votesAgainst.keys()].map((each) => typeof each.get)).toEqual(["function"]);
  expect(scripts.acquireScript.hash).toHaveLength(40);
  expect(new ExecutionError("own words", [Promise.resolve(stats)]).message).toBe("own words");
});
