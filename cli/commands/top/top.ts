/** `holdfast top`: connects the pure screen of screen.ts to a terminal and a fleet. */
import { emitKeypressEvents } from "node:readline";

import { FleetWatch, type LockView, messageOf, openLocker, shown } from "../../../src/for-cli.ts";
import type { Locker, LockerOptions } from "../../../src/index.ts";
import type { Command } from "../../command.ts";
import { EXIT, UsageError } from "../../exit.ts";
import { lockerOptions, NODE_FLAGS, parsedFlags, parseDuration, requireNodes } from "../../flags.ts";
import { forceRelease } from "../../fleet/force-release.ts";
import { printable } from "../../output/layout.ts";
import type { Screen, Terminal } from "../../output/terminal.ts";
import { frame, handleKey, INITIAL_STATE, pageSize, type TopState } from "./screen.ts";

const HELP = `usage: holdfast top [--every 1s] [--nodes ...]

Shows nodes and locks live on a terminal: state, latency and clock skew of each
node; age and waiting clients of each lock. Takes a test lock on each node every
3 s, unless its user is read-only. Press ? for help, or r to release a lock after
a confirmation.

  --every 1s   polling interval (default 1s, at least 100ms)

Without a terminal, use holdfast list.

exit code: 0`;

const EVERY_MS_MIN = 100;

export const topCommand: Command = {
  help: HELP,
  run: async (args, out) => {
    const { values, positionals } = parsedFlags(args, {
      ...NODE_FLAGS,
      every: { type: "string", default: "1s" },
    });
    if (positionals.length > 0) throw new UsageError(`unexpected ${shown(positionals[0])}`);
    const everyMs = Math.max(EVERY_MS_MIN, parseDuration("--every", values.every));
    if (values.json) throw new UsageError("top has no --json; list and watch have it");
    if (!out.isTerminal || process.stdin.isTTY !== true)
      throw new UsageError("top needs a terminal; holdfast list shows the same once");
    const options = requireNodes(lockerOptions(values));
    await using watch = new FleetWatch(options, everyMs);
    await using releaser = new Releaser(options);
    await new TopSession(watch, releaser, out).run();
    return EXIT.ok;
  },
};

/** Creates a writing locker only for the first release, so that watching alone admits no node. */
class Releaser implements AsyncDisposable {
  readonly #options: LockerOptions;
  #locker: Locker | undefined;

  constructor(options: LockerOptions) {
    this.#options = options;
  }

  async release(lock: LockView): Promise<string> {
    this.#locker ??= openLocker({ ...this.#options, readOnly: false } as LockerOptions);
    return (await forceRelease(this.#locker, lock)).outcome;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#locker?.close({ withinMs: 0 });
  }
}

interface Keypress {
  readonly name?: string;
  readonly ctrl?: boolean;
}

const SIGNALS: readonly NodeJS.Signals[] = ["SIGTERM", "SIGHUP", "SIGINT"];

class TopSession {
  readonly #watch: FleetWatch;
  readonly #releaser: Releaser;
  readonly #out: Terminal;
  #screen: Screen | undefined;
  #state: TopState = INITIAL_STATE;

  constructor(watch: FleetWatch, releaser: Releaser, out: Terminal) {
    this.#watch = watch;
    this.#releaser = releaser;
    this.#out = out;
  }

  async run(): Promise<void> {
    const { stdin } = process;
    const stop = (): void => this.#watch.stop();
    // The shell resets raw mode while this process is suspended.
    const enterRawMode = (): void => void stdin.setRawMode(true);
    const onKeypress = (text: string | undefined, press: Keypress): void =>
      this.#handleKeypress(text ?? "", press);
    emitKeypressEvents(stdin);
    stdin.on("keypress", onKeypress).resume();
    process.on("SIGCONT", enterRawMode);
    for (const signal of SIGNALS) process.on(signal, stop);
    try {
      enterRawMode();
      this.#screen = this.#out.screen();
      this.#show(this.#state);
      await this.#watch.run((view) => this.#show({ ...this.#state, view }));
    } finally {
      for (const signal of SIGNALS) process.off(signal, stop);
      process.off("SIGCONT", enterRawMode);
      stdin.setRawMode(false).off("keypress", onKeypress).pause();
      this.#screen?.close(false);
      this.#screen = undefined;
    }
  }

  #handleKeypress(text: string, { name = text, ctrl = false }: Keypress): void {
    if (ctrl) return this.#handleControlKey(name);
    const { rows = 0 } = this.#screen?.size ?? {};
    const { state, action } = handleKey(this.#state, { name, text }, pageSize(this.#state, rows));
    this.#show(state);
    switch (action?.kind) {
      case "quit":
        return this.#watch.stop();
      case "refresh":
        return this.#watch.refresh();
      case "release":
        void this.#release(action.lock);
        return;
      case undefined:
    }
  }

  /** In raw mode, Ctrl-C is a key rather than a signal. Ctrl-L redraws. */
  #handleControlKey(name: string): void {
    if (name === "c") this.#watch.stop();
    if (name === "l") this.#screen?.redraw();
  }

  async #release(lock: LockView): Promise<void> {
    const outcome = await this.#releaser.release(lock).catch((error: unknown) => messageOf(error));
    this.#show({ ...this.#state, message: printable(`${lock.key}: ${outcome}`) });
    this.#watch.refresh();
  }

  #show(state: TopState): void {
    this.#state = state;
    this.#screen?.show(({ columns, rows }) => frame(state, columns, rows, this.#out.paint).join("\n"));
  }
}
