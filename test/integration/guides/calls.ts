/** Calls a guide's function on every machine without a break, as an application under load does. */
import { sleep } from "../../../lab/chaos/machine/wait-for.ts";
import type { Deployment, Machine } from "../../harness/guide.ts";

export interface Calls {
  /** By the number of the call. */
  readonly results: Map<number, unknown>;
  /** Of calls on machines that were not killed. */
  readonly errors: string[];
}

/** Three machines, of which one is killed at work. Then the servers restart under another. Calls must succeed again after each fault. */
export async function callThroughFaults(
  site: Deployment,
  call: (machine: Machine, number: number) => Promise<unknown>,
  atOnce = 2,
  beforeRestart?: () => Promise<unknown>,
): Promise<Calls> {
  const calls: Calls = { results: new Map(), errors: [] };
  let [numbers, isOver] = [0, false];
  const keepCalling = async (machine: Machine) => {
    while (!isOver && !machine.isKilled) {
      const number = ++numbers;
      await call(machine, number).then(
        (result) => calls.results.set(number, result),
        (error: Error) => machine.isKilled || calls.errors.push(error.message),
      );
      await sleep(20);
    }
  };
  const callers = site
    .start(3)
    .flatMap((machine) => Array.from({ length: atOnce }, () => keepCalling(machine)));
  const workGoesOn = async () => {
    for (let turn = 0; turn < 10; turn++) await site.duringWork(() => sleep(20));
  };
  try {
    await workGoesOn();
    await site.killHolder();
    await workGoesOn();
    await site.restartUnderHolder(beforeRestart);
    await workGoesOn();
  } finally {
    isOver = true;
  }
  await Promise.all(callers);
  return calls;
}

/** The keys under which two calls have worked at once. */
export function overlapsIn(site: Deployment): string[] {
  return [...site.mostAtOnce].filter(([, most]) => most > 1).map(([key]) => key);
}

/** The calls that succeeded, and whose work was not done exactly once. */
export function notDoneOnce({ results }: Calls, done: readonly number[]): number[] {
  return [...results.keys()].filter((number) => done.filter((each) => each === number).length !== 1);
}

/** The default wait equals the default TTL, so a call behind a killed holder may time out. Its work has not begun then. */
export function besidesTimeouts({ errors }: Calls): string[] {
  return errors.filter((error) => !error.includes("ACQUIRE_TIMEOUT"));
}

export function isAscending(numbers: readonly number[]): boolean {
  return numbers.every((number, index) => number >= (numbers[index - 1] ?? 0));
}
