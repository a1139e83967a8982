/** A real terminal of any size, read through tmux. */
import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import type { CleanUp } from "./clean-up.ts";
import { CLI_MAIN } from "./cli.ts";

export const hasTmux: boolean = ["/usr/bin/tmux", "/usr/local/bin/tmux", "/opt/homebrew/bin/tmux"].some(
  existsSync,
);
/** Only catches a hang: a busy machine takes seconds to start a process. */
const TIMEOUT_MS = 60_000;
let sessions = 0;

class Screen {
  readonly #socket = `holdfast-${process.pid}-${++sessions}`;

  constructor(columns: number, rows: number, env: Readonly<Record<string, string>>, cleanUp: CleanUp) {
    const size = ["-x", String(columns), "-y", String(rows)];
    // Typed in full, a long path would wrap, and scroll the command off the screen.
    const variables = { ...env, NODE: process.execPath, MAIN: CLI_MAIN };
    const shell = Object.entries(variables).map(([name, value]) => `${name}=${value}`);
    this.#tmux("-f", "/dev/null", "new-session", "-d", ...size, "env", ...shell, "PS1=ready$ ", "sh");
    cleanUp(() => this.#tmux("kill-server"));
  }

  #tmux(...args: string[]): string {
    const env = { PATH: process.env["PATH"] ?? "", LC_ALL: "C.UTF-8", TERM: "xterm-256color" };
    const options = { encoding: "utf8", env, timeout: TIMEOUT_MS } as const;
    return execFileSync("tmux", ["-u", "-L", this.#socket, ...args], options);
  }

  /** Types this command, and Enter. */
  holdfast(...args: string[]): void {
    this.type(`"$NODE" "$MAIN" ${args.join(" ")}`, "Enter");
  }

  type(...keys: string[]): void {
    this.#tmux("send-keys", ...keys);
  }

  resize(columns: number, rows: number): void {
    this.#tmux("resize-window", "-x", String(columns), "-y", String(rows));
  }

  get text(): string {
    return this.#tmux("capture-pane", "-p");
  }

  /** The text without any white space, since line breaks depend on the terminal's width. */
  get inked(): string {
    return this.text.replaceAll(/\s/g, "");
  }

  /** Waits until the screen contains the text. */
  async reads(what: string | RegExp): Promise<void> {
    const isThere = () => (typeof what === "string" ? this.text.includes(what) : what.test(this.text));
    await this.shows(isThere, `it reads ${String(what)}`);
  }

  /** Waits until the predicate holds. */
  async shows(predicate: (screen: Screen) => boolean, what: string): Promise<void> {
    await waitFor(() => predicate(this), { what, timeoutMs: TIMEOUT_MS }).catch((error: unknown) => {
      throw new Error(`${String(error)}, on\n${this.text}`);
    });
  }
}

/** Opens a terminal with a shell at its prompt, and closes it after the test. */
export async function openScreen(
  columns: number,
  rows: number,
  env: Readonly<Record<string, string>>,
  cleanUp: CleanUp,
): Promise<Screen> {
  const screen = new Screen(columns, rows, env, cleanUp);
  await screen.reads("ready$");
  return screen;
}
