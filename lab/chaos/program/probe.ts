#!/usr/bin/env node
/**
 * Preloaded into every Node.js process of a user's program, through NODE_OPTIONS. It appends the program's locks to a log.
 * Each line is written before the program continues, so a kill loses none.
 */
import { subscribe } from "node:diagnostics_channel";
import { existsSync, openSync, writeSync } from "node:fs";
import { Server } from "node:net";
import { threadId } from "node:worker_threads";

import { CHANNEL_NAME, type HoldfastEvent } from "../../../src/index.ts";
import type { HistoryEvent } from "../../history/history.ts";
import { UserCodeWatch } from "../client/user-code.ts";
import { ClientHistory } from "../client/client-history.ts";
import { monotonicMs } from "../machine/monotonic.ts";
import { watchOwnStalls } from "../machine/stalls.ts";
import { ForeignLocks } from "../wire/foreign-locks.ts";
import { type LogEntry, PROBE_VARIABLE, type ProbeTerms } from "./probe-log.ts";

const LOOK_MS = 500;

const given = process.env[PROBE_VARIABLE];
if (given !== undefined) observe(JSON.parse(given) as ProbeTerms);

function observe(terms: ProbeTerms): void {
  // The log is removed when the scenario ends or the referee dies. This also ends a process that has left its process group.
  const dieIfOver = (): void => {
    if (!existsSync(terms.log)) process.kill(process.pid, "SIGKILL");
  };
  dieIfOver();
  setInterval(dieIfOver, LOOK_MS).unref();
  const log = openSync(terms.log, "a");
  const tell = (...entry: LogEntry): void => void writeSync(log, `${JSON.stringify(entry)}\n`);
  const watch = new UserCodeWatch(terms, (note) => tell("note", note));
  const { noted, wanted, failed, trap } = watch;
  const recording = {
    client: terms.name,
    // Unique across processes, threads and restarts.
    life: process.pid * 1_000 + threadId,
    now: monotonicMs,
    record: (event: HistoryEvent) => tell("history", event),
  };
  const history = new ClientHistory({ ...recording, watch });
  const voters = () => (terms.isQuorum ? watch.dialled.size : 1);
  const [{ folder }, dials] = [terms, () => watch.dials];
  const foreign = new ForeignLocks({ ...recording, folder, trap, noted, wanted, failed, voters, dials });
  process.on("exit", () => foreign.calls.end());
  watch.onCommand = (command, port) => foreign.sent(command, port);
  subscribe(CHANNEL_NAME, (message) => {
    const event = message as HoldfastEvent;
    if (event.type !== "node") history.heard(event);
    else if (watch.isScenarioNode(event.node)) {
      noted({ type: "locker" });
      tell("node", { node: terms.nodeNames[event.node] ?? event.node, state: event.state });
    }
    if (history.locks > 0) foreign.stop();
  });
  watchListening((port) => noted({ type: "listens", port }));
  watchOwnStalls((stall) => tell("stall", stall));
  noted({ type: "started" });
}

function watchListening(heard: (port: number) => void): void {
  const listen = Reflect.get(Server.prototype, "listen") as (this: Server, ...args: unknown[]) => Server;
  Server.prototype.listen = function (this: Server, ...args: unknown[]) {
    this.once("listening", () => {
      const address = this.address();
      if (typeof address === "object" && address !== null) heard(address.port);
    });
    return listen.apply(this, args);
  };
}
