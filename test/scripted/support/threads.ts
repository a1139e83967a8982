/** A simulated process with its thread for `maxBlockMs`: two hosts of one name, so that each can stand still without the other. */
import type { SimProcess } from "../../../lab/sim/process.ts";
import type { HostOptions, Simulation } from "../../../lab/sim/simulation.ts";

/** With a `threadsHost` of its own, the thread can be cut off alone. */
export function startWithThread(
  simulation: Simulation,
  name: string,
  options: HostOptions,
  threadsHost: string = name,
) {
  const main = simulation.startHost(name);
  // The same name and time would draw the same random numbers.
  const thread = simulation.startHost(threadsHost, 1, "thread");
  let end = (_why: string): void => {};
  const later = (process: SimProcess, run: () => void) =>
    simulation.clock.at(simulation.clock.now(), () => process.deliver(run));

  const locker = main.createLocker(options, {
    thread: {
      createLocker: (observer) => thread.createLocker({ ...options, observer }),
      clocks: thread.process.clocks(),
      inThread: (run) => later(thread.process, run),
      inMainThread: (run) => later(main.process, run),
      onEnd: (ended) => (end = ended),
    },
  });

  return {
    locker,
    main: main.process,
    thread: thread.process,
    /** The main thread runs no timer and reads no socket, but the script can call `each` in the middle of that. */
    async block(ms: number, each: () => void = () => {}): Promise<void> {
      main.process.block(ms + 1);
      for (let passed = 0; passed < ms; passed += 50) {
        each();
        await simulation.pass(50);
      }
    },
    killThread(): void {
      thread.crash();
      later(main.process, () => end("it was terminated"));
    },
    crash(): void {
      main.crash();
      thread.crash();
    },
  };
}
