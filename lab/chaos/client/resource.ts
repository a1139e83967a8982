/** The resource that a scenario's lock protects: a fenced store (S4) and an unfenced counter. */
import { once } from "node:events";
import { Agent, type IncomingMessage, createServer, request } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";

import type { Operation } from "../../history/history.ts";
import type { Resource } from "./work.ts";
import { FencedStore } from "../../history/fenced-store.ts";

export interface Write {
  readonly op: Operation;
  readonly key: string;
  readonly fence: number;
}

export class ResourceState implements Resource {
  readonly #store = new FencedStore();
  readonly #numbers = new Map<string, number>();
  readonly #written: (write: Write, isStored: boolean) => void;

  constructor(written: (write: Write, isStored: boolean) => void) {
    this.#written = written;
  }

  write(write: Write): Promise<boolean> {
    const isStored = this.#store.write(write.key, write.fence);
    this.#written(write, isStored);
    return Promise.resolve(isStored);
  }

  read(key: string): Promise<number> {
    return Promise.resolve(this.#numbers.get(key) ?? 0);
  }

  set(key: string, value: number): Promise<void> {
    this.#numbers.set(key, value);
    return Promise.resolve();
  }
}

export interface ResourceServer {
  readonly url: string;
  close(): void;
}

type Call =
  | { readonly do: "write"; readonly write: Write }
  | { readonly do: "read"; readonly key: string }
  | { readonly do: "set"; readonly key: string; readonly value: number };

export async function serveResource(resource: Resource): Promise<ResourceServer> {
  const server = createServer((request, response) => {
    text(request)
      .then((body) => answer(resource, body))
      .then((value) => response.end(JSON.stringify({ value })))
      .catch((error: unknown) => response.writeHead(500).end(String(error)));
  });
  // A client that was stopped for longer than a timeout would write on a connection that the server has just closed.
  server.keepAliveTimeout = 0;
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.address() as AddressInfo;
  // Paused clients keep their connections open.
  return { url: `http://127.0.0.1:${port}/`, close: () => server.close().closeAllConnections() };
}

function answer(resource: Resource, body: string): Promise<unknown> {
  const call = JSON.parse(body) as Call;
  switch (call.do) {
    case "write":
      return resource.write(call.write);
    case "read":
      return resource.read(call.key);
    case "set":
      return resource.set(call.key, call.value);
  }
}

export function remoteResource(url: string): Resource {
  const agent = new Agent({ keepAlive: true });
  const call = (question: Call): Promise<unknown> => post(url, agent, JSON.stringify(question));
  return {
    write: async (write) => (await call({ do: "write", write })) === true,
    read: async (key) => Number(await call({ do: "read", key })),
    set: async (key, value) => {
      await call({ do: "set", key, value });
    },
  };
}

/** `fetch` would take a third of the time in which a client starts. */
async function post(url: string, agent: Agent, question: string): Promise<unknown> {
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    request(url, { agent, method: "POST" }, resolve).on("error", reject).end(question);
  });
  const body = await text(response);
  if (response.statusCode !== 200) throw new Error(`the resource failed: ${body}`);
  return (JSON.parse(body) as { value: unknown }).value;
}
