/** A user's program as the client of a scenario. Like a process manager, this starts it again whenever it ends. */
import { join } from "node:path";
import { pathToFileURL } from "node:url";

import type { HistoryEvent } from "../../history/history.ts";
import { declareNew } from "../client/declare-new.ts";
import type { ClientTerms } from "../client/terms.ts";
import { monotonicMs } from "../machine/monotonic.ts";
import { builtScript } from "../machine/processes.ts";
import { sleep } from "../machine/wait-for.ts";
import type { Client, ClientReports, Launch } from "../subject/client.ts";
import { ProbeLog, PROBE_VARIABLE, type ProbeTerms } from "./probe-log.ts";
import { ProcessGroup } from "./process-group.ts";

const READ_MS = 10;
const RESTART_MS = 300;
/** At the end of a scenario: the wait until the program holds no lock, and the wait from SIGTERM to SIGKILL. */
const [IDLE_MS, GRACE_MS] = [2_000, 1_500];

export class ProgramClient implements Client {
  readonly pid: undefined = undefined;
  readonly #terms: ClientTerms;
  readonly #reports: ClientReports;
  readonly #env: Readonly<Record<string, string>>;
  readonly #log: ProbeLog;
  readonly #reader: NodeJS.Timeout;
  /** The operations that have not released their lock. */
  readonly #holding = new Set<string>();
  #group: ProcessGroup | undefined;
  #isOn = true;
  #isPaused = false;
  #killed: Promise<void> | undefined;

  constructor({ terms, env, ...reports }: Launch) {
    const { name, number, life, folder = "", servers, sentinel, routes, nodeNames } = terms;
    const probe: ProbeTerms = {
      name,
      folder,
      servers,
      sentinel,
      routes,
      nodeNames,
      isQuorum: terms.locker.mode === "quorum",
      log: join(folder, `${name}-${life}.log`),
    };
    const preload = `--import=${pathToFileURL(builtScript("./probe.ts", import.meta.url)).href}`;
    this.#terms = terms;
    this.#reports = reports;
    this.#env = {
      ...env,
      NODE_OPTIONS: `${preload} ${env["NODE_OPTIONS"] ?? process.env["NODE_OPTIONS"] ?? ""}`.trim(),
      [PROBE_VARIABLE]: JSON.stringify(probe),
      CHAOS_COPY: String(number),
    };
    this.#log = new ProbeLog(probe.log);
    this.#reader = setInterval(() => this.#read(), READ_MS);
  }

  async call(method: string, ms: unknown): Promise<void> {
    if (method === "init") await declareNew(this.#terms.locker);
    else if (method === "begin") void this.#supervise();
    else if (method === "end") await this.#end();
    else if (method === "block") {
      this.pause();
      await sleep(Number(ms));
      this.resume();
    }
  }

  pause(): void {
    this.#isPaused = true;
    this.#group?.signal("SIGSTOP");
  }

  resume(): void {
    this.#isPaused = false;
    this.#group?.signal("SIGCONT");
  }

  kill(): Promise<void> {
    this.#isOn = false;
    return (this.#killed ??= this.#kill());
  }

  async #kill(): Promise<void> {
    await this.#group?.kill();
    this.#read();
    clearInterval(this.#reader);
    this.#log.remove();
  }

  async #supervise(): Promise<void> {
    const { name, work } = this.#terms;
    for (; this.#isOn; await sleep(RESTART_MS)) {
      if (this.#isPaused) continue;
      const group = (this.#group = new ProcessGroup(work.program ?? [], this.#env, this.#reports.printed));
      const failure = await group.ended;
      if (this.#killed !== undefined) return;
      this.#read();
      this.#holding.clear();
      this.#reports.heard({ at: monotonicMs(), type: "crashed", client: name });
      if (!this.#isOn) continue;
      if (failure === undefined) this.#reports.noted({ type: "finished" });
      else this.#reports.noted({ type: "exit", words: group.described(failure), at: monotonicMs() });
    }
  }

  /** Ends the program between two locks: no other copy would finish interrupted work, and the user's check would find it half done. */
  async #end(): Promise<void> {
    const group = this.#group;
    this.#isOn = false;
    if (group === undefined || this.#killed !== undefined) return;
    group.spareChildren();
    await this.#signalWhenIdle(group, "SIGTERM");
    for (const end = monotonicMs() + GRACE_MS; group.signal(0) && monotonicMs() < end;) await sleep(READ_MS);
    await this.#signalWhenIdle(group, "SIGKILL");
    await group.kill();
  }

  async #signalWhenIdle(group: ProcessGroup, signal: NodeJS.Signals): Promise<void> {
    for (const end = monotonicMs() + IDLE_MS; this.#killed === undefined && group.signal(0); await sleep(1)) {
      const isLate = monotonicMs() > end;
      this.#read();
      if (this.#holding.size > 0 && !isLate) continue;
      // While it is stopped, it cannot take a lock between the last line of its log and the signal.
      group.signal("SIGSTOP");
      this.#read();
      const isDue = this.#holding.size === 0 || isLate;
      if (isDue) group.signal(signal);
      group.signal("SIGCONT");
      if (isDue) return;
    }
  }

  #read(): void {
    for (const [kind, value] of this.#log.read())
      if (kind === "history") this.#heard(value);
      else if (kind === "node") this.#reports.saw(value);
      else if (kind === "stall") this.#reports.stalled(value);
      else this.#reports.noted(value);
  }

  #heard(event: HistoryEvent): void {
    if (event.type === "acquired") this.#holding.add(event.op);
    if (event.type === "releasing") this.#holding.delete(event.op);
    this.#reports.heard(event);
  }
}
