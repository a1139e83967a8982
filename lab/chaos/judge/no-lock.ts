/** Why a user's code took no lock on the scenario's servers, and what to do about it. */
import { eventsOf, type History } from "../../history/history.ts";
import { type ClientNote, notesOf } from "../run/notes.ts";
import type { World } from "../run/world.ts";
import { type Doubt, doubt } from "./doubt.ts";

export type Scene = Pick<World, "notes" | "lastErrors" | "subject">;
type Cause = readonly [cause: string, wayOut: string];

const POINT_IT = "create the locker from loadConfig(), or name your variable: --env REDIS_URL={redis}";
const SCHEDULE = "if it runs on a schedule, make that every few seconds for the test";
export const GIVE_IT_WORK: string = `${SCHEDULE}; if it waits for jobs, add them with --load`;
export const START_IT =
  "make the command run by itself, with a port of its own for each copy: --env PORT={port}";

/** The first cause that applies is the most specific one. `causeOfNoCall`: for code that has neither failed nor been refused. */
export function whyNoLock(history: History, scene: Scene, causeOfNoCall?: (scene: Scene) => Cause): Doubt {
  const { notes, lastErrors } = scene;
  const lead = "it took no lock on the servers of this scenario";
  const [places, lastError] = [placesIn(notes), [...lastErrors.values()][0]];
  if (places !== "") return doubt(`${lead}, but on ${places}`, POINT_IT);
  if (lastError !== undefined) return doubt(lead + lastError, "remove the cause of that error");
  const found = causeOfNoRequests(notes) ?? causeOfFailure(history, notes) ?? causeOfNoCall?.(scene);
  if (found === undefined)
    return doubt(lead, "lock with the worker's locker, or report another lock with holds()");
  return doubt(`${lead}: ${found[0]}`, found[1]);
}

export function placesIn(notes: readonly ClientNote[]): string {
  return [...new Set(notesOf(notes, "elsewhere").map(({ place }) => place))].join(", ");
}

/** Comes before a crash, since copies that share one port crash. */
function causeOfNoRequests(notes: readonly ClientNote[]): Cause | undefined {
  const [listening, served] = [notesOf(notes, "listens"), notesOf(notes, "served")];
  const [first] = listening;
  if (first === undefined || notesOf(notes, "wants").length > 0) return undefined;
  if (served.length === 0)
    return [
      `it listens on port ${first.port}, and got no requests`,
      `send some with --request 'POST /path' or --load COMMAND, or, ${SCHEDULE}`,
    ];
  return listening.some(({ port }) => served.some((each) => each.port === port))
    ? undefined
    : [
        `it listens on port ${first.port}, not on the one in PORT`,
        "name your variable: --env HTTP_PORT={port}",
      ];
}

function causeOfFailure(history: History, notes: readonly ClientNote[]): Cause | undefined {
  const [exit, refusal] = [notesOf(notes, "exit").at(-1), eventsOf(history, "not-acquired").at(-1)];
  if (exit !== undefined) return [`it ${exit.words}`, START_IT];
  return (
    refusal && [
      `its calls failed with ${refusal.code}`,
      "log that error, which names its cause; --topology must match the locker's mode",
    ]
  );
}

export function causeOfNoCall({ notes, subject }: Scene): Cause {
  const has = (type: ClientNote["type"]) => notesOf(notes, type).length > 0;
  if (has("wants")) return ["it asked for one, and was still waiting", "give it a waitMs, and log its error"];
  if (subject.module !== undefined)
    return ["it never asked holdfast for one", "test another lock library as a program, after --"];
  if (!has("started"))
    return [
      "chaos sees only the locks of Node.js, and the command started no Node.js process with its NODE_OPTIONS",
      "pass that variable on; other languages need an adapter",
    ];
  const dialled = notesOf(notes, "dialled");
  const isConnected = has("locker") || dialled.some(({ place }) => place === undefined);
  const others = [...new Set(dialled.flatMap(({ place }) => place ?? []))].join(", ");
  const traffic = causeInTraffic(notes);
  const unconnected = `it never connected to them${others && `, only to ${others}`}`;
  if (traffic !== undefined)
    return isConnected ? traffic : [`${traffic.join("; ")}; ${unconnected}`, POINT_IT];
  if (!isConnected) return [unconnected, `${POINT_IT}; ${GIVE_IT_WORK}`];
  return [
    has("locker")
      ? "it created a locker, but never asked for a lock"
      : "it connected, but sent nothing that chaos knows as a lock (holdfast, SET NX, or the scripts of redlock and redis-semaphore)",
    GIVE_IT_WORK,
  ];
}

function causeInTraffic(notes: readonly ClientNote[]): Cause | undefined {
  const [served, load] = [notesOf(notes, "served"), notesOf(notes, "load").at(-1)];
  if (served.length === 0) return undefined;
  if (load?.failure !== undefined)
    return [`the load tool ${load.failure}`, "correct the command after --load"];
  const replies = new Map<string, number>();
  for (const [status, count] of served.flatMap((each) => [...each.replies]))
    replies.set(status, (replies.get(status) ?? 0) + count);
  const statuses = [...replies].map(([status, count]) => `${status} (${count}×)`).join(", ");
  if (replies.size > 0)
    return [`it answered its requests with ${statuses}`, "check their path, body and headers"];
  return load === undefined
    ? ["it answered no request", "it must listen on the port in PORT"]
    : ["the load tool ran, but no request reached a copy", "it must send them to {url}, or add jobs"];
}
