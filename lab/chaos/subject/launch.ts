/** The three processes that a client of a real world can be. */
import type { Readable } from "node:stream";

import type { HistoryEvent } from "../../history/history.ts";
import { AdapterProcess } from "../adapters/adapter-process.ts";
import { adapterClient } from "../adapters/client.ts";
import { Contender } from "../adapters/contender.ts";
import type { NodeSighting } from "../client/terms.ts";
import { ClientHistory } from "../client/client-history.ts";
import { monotonicMs } from "../machine/monotonic.ts";
import { builtScript, spawnClient } from "../machine/processes.ts";
import type { Stall } from "../machine/stalls.ts";
import { readLines } from "../program/output.ts";
import { ProgramClient } from "../program/program-client.ts";
import type { Note } from "../run/notes.ts";
import type { Launch, Client } from "./client.ts";

/** Runs the built-in work or a user's module. */
export function launchClient({ terms, env, printed, ...reports }: Launch): Client {
  const read = printed && ((output: Readable) => readLines(output, printed));
  const process = spawnClient(
    builtScript("../client/main.ts", import.meta.url),
    [JSON.stringify(terms)],
    env,
    read,
  );
  process.on("history", (event) => reports.heard(event as HistoryEvent));
  process.on("note", (note) => reports.noted(note as Note));
  process.on("node", (sighting) => reports.saw(sighting as NodeSighting));
  process.on("stall", (stall) => reports.stalled(stall as Omit<Stall, "who">));
  process.on("defect", (words) => reports.defective(String(words)));
  process.on("refused", (words) => reports.refused(String(words)));
  return process;
}

export function launchProgram(launch: Launch): Client {
  return new ProgramClient(launch);
}

export function launchAdapter(launch: Launch): Client {
  const { terms, env, heard } = launch;
  const history = new ClientHistory({
    client: terms.name,
    life: terms.life,
    now: monotonicMs,
    record: heard,
  });
  const contender = new Contender(new AdapterProcess(terms.work.command ?? [], { env }), history, terms.key);
  return { ...adapterClient(contender, terms, launch), contender };
}
