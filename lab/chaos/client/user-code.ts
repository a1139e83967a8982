/** What a process that runs a user's code needs in order to record it: a worker's process, or one of a program. */
import { lockRequestIn } from "../../../src/for-lab.ts";
import { monotonicMs } from "../machine/monotonic.ts";
import type { Note } from "../run/notes.ts";
import { decoded } from "../wire/lock-commands.ts";
import { type Tap, tapSockets } from "../wire/tap.ts";
import { rerouteSockets } from "./reroute.ts";
import type { ClientTerms } from "./terms.ts";
import { Trap } from "./trap.ts";

export type WatchTerms = Pick<ClientTerms, "name" | "folder" | "servers" | "sentinel" | "routes">;

/** These notes are told once, and at most so many of each type: a program may dial a new port for every request. */
const ONCE: ReadonlySet<Note["type"]> = new Set(["dialled", "elsewhere", "listens", "locker", "settings"]);
const DISTINCT_MAX = 10;
/** A key is noted as wanted once in this time. */
const WANTS_MS = 100;

export class UserCodeWatch {
  readonly trap: Trap | undefined;
  /** The ports of the scenario's servers that this process has dialled. */
  readonly dialled: Set<number> = new Set<number>();
  /** How many connections to them it has begun. */
  dials = 0;
  /** Receives the commands that are not holdfast's. */
  onCommand: Tap["sent"] | undefined;
  readonly #terms: WatchTerms;
  readonly #tell: (note: Note) => void;
  readonly #told = new Map<string, Set<string>>();
  #wanted = { keys: new Set<string>(), until: 0 };

  constructor(terms: WatchTerms, tell: (note: Note) => void) {
    const { folder, name, routes } = terms;
    this.#terms = terms;
    this.#tell = tell;
    this.trap = folder === undefined ? undefined : new Trap(folder, name);
    if (routes !== undefined) rerouteSockets(routes);
    tapSockets({
      dialled: (host, port) => this.#dialled(host, port),
      sent: (command, port) => {
        const request = lockRequestIn(command);
        if (request === undefined) return this.onCommand?.(command, port);
        this.wanted(request.keys.map(decoded));
        return undefined;
      },
    });
  }

  readonly noted = (note: Note): void => {
    if (!ONCE.has(note.type)) return this.#tell(note);
    const [told, text] = [this.#told.get(note.type) ?? new Set<string>(), JSON.stringify(note)];
    const isOurServer = note.type === "dialled" && note.place === undefined;
    if (told.has(text) || (told.size >= DISTINCT_MAX && !isOurServer)) return;
    this.#told.set(note.type, told.add(text));
    this.#tell(note);
  };

  readonly failed = (failure: (Note & { type: "failed" })["failure"]): void =>
    this.#tell({ type: "failed", failure, at: monotonicMs() });

  readonly wanted = (keys: readonly string[]): void => {
    const at = monotonicMs();
    if (at > this.#wanted.until) this.#wanted = { keys: new Set(), until: at + WANTS_MS };
    for (const key of keys) {
      if (!this.#wanted.keys.has(key)) this.#tell({ type: "wants", key, at });
      this.#wanted.keys.add(key);
    }
  };

  /** By the port, since clients name one host in several ways. */
  readonly isScenarioNode = (node: string): boolean => {
    const { servers, sentinel } = this.#terms;
    if (sentinel !== undefined && node.includes(sentinel.name)) return true;
    const ports = [...node.matchAll(/:(\d+)/g)].map(([, port]) => port);
    return servers.some((url) => URL.canParse(url) && ports.includes(new URL(url).port));
  };

  #dialled(host: string, port: number): boolean {
    const isServer = this.isScenarioNode(`:${port}`) || this.#terms.routes?.[port] !== undefined;
    if (isServer) {
      this.dialled.add(port);
      this.dials++;
    }
    this.noted(isServer ? { type: "dialled" } : { type: "dialled", place: `${host}:${port}` });
    return isServer;
  }
}
