/** The calls of scripts that servers execute, as MONITOR would show them. */
import type { ObservedCommand, SimServer } from "../../../lab/sim/index.ts";

export interface Request extends Pick<ObservedCommand, "client" | "words" | "writes"> {
  readonly server: string;
}

export class Traffic {
  /** Without those that ended in an error, such as NOSCRIPT. */
  all: Request[] = [];

  constructor(servers: readonly SimServer[]) {
    for (const { name, watchers } of servers) {
      const note = ({ client, words, writes, reply }: ObservedCommand): void => {
        if (words[0]?.startsWith("EVAL") && "value" in reply)
          this.all.push({ server: name, client, words, writes });
      };
      watchers.push(() => note);
    }
  }

  clear(): void {
    this.all = [];
  }

  of(client: string): Request[] {
    return this.all.filter((request) => request.client === client);
  }

  /** Those that name the key. */
  about(key: string, client?: string): Request[] {
    return (client === undefined ? this.all : this.of(client)).filter(({ words }) => words.includes(key));
  }

  /** Those that gave the plain key a value. */
  grants(key: string, client?: string): Request[] {
    return this.about(key, client).filter((request) => writes(request, /^(M?SET(NX)?|P?SETEX)$/, key));
  }

  /** Those that name the key, and didn't delete it. */
  asks(key: string, client?: string): Request[] {
    return this.about(key, client).filter((request) => !writes(request, /^(DEL|UNLINK)$/, key));
  }
}

function writes(request: Request, command: RegExp, key: string): boolean {
  return request.writes.some(([name = "", ...args]) => command.test(name) && args.includes(key));
}

/** A script blocks each server for `ms` for each of these lock keys that it names. */
export function slowDown(servers: readonly SimServer[], ms: number, keys: RegExp): void {
  for (const server of servers) {
    server.requestMs = ms;
    server.weightOf = (words) => new Set(words.filter((word) => keys.test(word))).size;
  }
}
