/** A user's program or worker as the subject of a run: the built-in scenarios for its topology, or those of a file. */
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";

import { shownName } from "../../../src/for-lab.ts";
import { UsageError } from "../../usage.ts";
import { withLibraryDefaults } from "../definition/locker-options.ts";
import { onPath } from "../machine/on-path.ts";
import type { Scenario, Work } from "../definition/scenario.ts";
import { suiteFor } from "./suite.ts";
import { type Setting, settingOf, type Topology } from "./topology.ts";

export interface ApplicationFlags {
  /** The command after `--`. */
  readonly program: readonly string[] | undefined;
  readonly worker: string | undefined;
  readonly check: string | undefined;
  readonly topology: Topology | undefined;
  readonly copies: number | undefined;
  /** Only the fields that were given. */
  readonly work: Pick<Work, "env" | "requests" | "headers" | "load">;
}

const COPIES = 3;

export class Application {
  readonly #flags: ApplicationFlags;
  readonly #setting: Setting;

  constructor(flags: ApplicationFlags) {
    const { program: [command] = [], worker } = flags;
    if (worker !== undefined && !existsSync(worker))
      throw new UsageError(`--worker: there is no file ${shownName(worker)}`);
    if (command !== undefined && !(command.includes("/") ? existsSync(command) : onPath(command)))
      throw new UsageError(
        `there is no program ${shownName(command)}; give the command and each argument as a word of its own after --`,
      );
    this.#flags = flags;
    this.#setting = settingOf(flags.topology);
  }

  /** What is tested on what, for the first lines of the output. */
  get notes(): string[] {
    const { program, worker, copies = COPIES } = this.#flags;
    const { topology, isAssumed, locker } = this.#setting;
    const { restartGuard } = withLibraryDefaults(locker);
    const subject = `${copies} ${copies === 1 ? "copy" : "copies"} of ${program?.join(" ") ?? worker}`;
    const mayFailOver = topology !== "single" && topology !== "quorum";
    return [
      `${subject}; topology ${topology}`,
      ...(isAssumed
        ? [
            "No HOLDFAST_ setting names your servers, so no failover is tested. Set HOLDFAST_CONFIG, or add --topology.",
          ]
        : []),
      ...(mayFailOver && restartGuard === "trust"
        ? [
            'Under "trust", a failover can give two holders, which fails the run; "strict", the default, prevents it.',
          ]
        : []),
    ];
  }

  suite(timeLimitMs: number | undefined): Scenario[] {
    return suiteFor(this.#setting, timeLimitMs).map((plan) =>
      this.complete({ expect: {}, ...plan } as Scenario),
    );
  }

  /** A scenario that names its servers or its mode keeps both; others get the user's topology. */
  complete(scenario: Scenario): Scenario {
    const { program, worker, copies, topology } = this.#flags;
    const { work } = scenario;
    refuseOwnWork(scenario, [...Object.keys(this.#flags.work), ...(copies ? ["clients"] : [])]);
    const hasServers = scenario.locker?.mode !== undefined || scenario.cluster?.nodes !== undefined;
    if (topology !== undefined) refuseOwnServers(scenario, hasServers, topology);
    const { cluster, locker } = hasServers ? { cluster: {}, locker: {} } : this.#setting;
    const named = { ...locker, ...scenario.locker };
    return {
      ...scenario,
      cluster: { ...cluster, ...scenario.cluster },
      // A scenario's own defaults are scaled to a TTL of 1 s.
      locker: worker === undefined ? named : withLibraryDefaults(named),
      work: {
        clients: copies ?? COPIES,
        ...work,
        ...this.#flags.work,
        ...(program ? { program } : { module: worker }),
      },
      expect: { ...scenario.expect, asApplication: true },
    };
  }
}

/** `check`: the path of a module, or else a shell command. */
export function withCheck(scenario: Scenario, check: string | undefined): Scenario {
  if (check === undefined) return scenario;
  if (scenario.expect?.check !== undefined)
    throw new UsageError(
      `the scenario ${shownName(scenario.name)} has expect.check, and --check is given too: give one of them`,
    );
  return { ...scenario, expect: { ...scenario.expect, check: checkIn(check) } };
}

/** A mistyped path must not look like damaged data. A first word with shell syntax, such as `PGHOST=db`, is left to the shell. */
function checkIn(text: string): string | string[] {
  if (/\.[cm]?[jt]s$/.test(text) && existsSync(text)) return text;
  const [word = ""] = text.trim().split(/\s+/);
  if (!SHELL_SYNTAX.test(word) && !isKnownToShell(word, text))
    throw new UsageError(`--check: there is no file or program ${shownName(word)}`);
  return ["sh", "-c", text];
}

const SHELL_SYNTAX = /[=$`"'\\~*?[(){};&|<>#]/;

function isKnownToShell(word: string, text: string): boolean {
  if (word === "" || word.includes("/") || /\.[cm]?[jt]s$/.test(word)) return existsSync(word);
  // A longer command may define its first word, as a function.
  return word !== text || spawnSync("sh", ["-c", 'command -v -- "$1"', "sh", word]).status === 0;
}

function refuseOwnServers({ name, cluster }: Scenario, hasServers: boolean, topology: Topology): void {
  if (hasServers || (cluster?.failover ?? topology) !== topology)
    throw new UsageError(
      `--topology has no effect on the scenario ${shownName(name)}, which names its servers`,
    );
}

/** A scenario of a file may lack `work`, and has not been validated yet. */
function refuseOwnWork({ name, work }: Partial<Scenario>, given: readonly string[]): void {
  const fields = ["kind", "module", "program", "command", ...given];
  const own = fields.find((field) => Object.hasOwn(work ?? {}, field));
  if (own !== undefined)
    throw new UsageError(
      `the scenario ${shownName(name)} has work.${own}, and the command line has one too: give one of them`,
    );
}
