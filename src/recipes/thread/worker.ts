/** The one worker thread of a process's lockers. It runs while a locker has a port to it, and never keeps the process alive by itself. */
import { once } from "node:events";
import { isDeepStrictEqual } from "node:util";
import { MessageChannel, type MessagePort, receiveMessageOnPort, Worker } from "node:worker_threads";

import { unrefImmediate } from "../../clock/machine-clocks.ts";
import { ConfigError } from "../../errors.ts";
import type { LockerOptions } from "../../options/options.ts";
import type { ShardSettings } from "../../options/shard-settings.ts";
import { messageOf } from "../../support/text.ts";
import { variable } from "../../support/variables.ts";
import type { FromThread, ThreadPort } from "./messages.ts";
import { type NetworkDefaults, networkDefaults } from "./network.ts";
import { portableNode, portableOptions } from "./portable.ts";
import { threadCode } from "./thread-code.ts";

export interface Opening {
  readonly port: MessagePort;
  readonly options: LockerOptions;
  readonly network: NetworkDefaults;
}

export interface NewNodes {
  readonly type: "nodes";
  readonly nodes: readonly unknown[];
  /** Only if they have changed: the certificates take 200 KB. */
  readonly network: NetworkDefaults | undefined;
}

interface Thread {
  readonly worker: Worker;
  /** Each is called if the thread ends. */
  readonly ports: Map<MessagePort, (why: string) => void>;
}

let running: Thread | undefined;

export async function openThread(
  given: LockerOptions,
  shards: readonly ShardSettings[],
): Promise<ThreadPort> {
  const options = portableOptions(given, shards);
  let sent = networkDefaults();
  const thread = (running ??= start());
  const { port1: port, port2 } = new MessageChannel();
  await new Promise((resolve, reject) => {
    thread.ports.set(port, (why) => reject(refusal(why)));
    port.once("message", resolve);
    // An open port lets the process exit once the thread has ended, before the reason is known.
    thread.worker.ref();
    thread.worker.postMessage({ port: port2, options, network: sent } satisfies Opening, [port2]);
  });
  thread.worker.unref();
  const nodes = shards.flatMap((shard) => shard.nodes);
  return {
    prepare() {
      const present = networkDefaults();
      const network = isDeepStrictEqual(present, sent) ? undefined : present;
      port.postMessage({ type: "nodes", nodes: nodes.map(portableNode), network } satisfies NewNodes);
      sent = present;
    },
    post: (message) => port.postMessage(message),
    take: () => receiveMessageOnPort(port)?.message as FromThread | undefined,
    listen(heard, ended) {
      thread.ports.set(port, ended);
      port.on("message", heard).on("close", () => {
        if (thread.ports.has(port)) thread.worker.ref();
      });
    },
    hold: (isNeeded) => (isNeeded ? port.ref() : port.unref()),
    inNextTurn: unrefImmediate,
    async close() {
      if (!thread.ports.delete(port)) return;
      const closed = once(port, "close");
      port.ref();
      port.close();
      if (thread.ports.size === 0 && running === thread) running = undefined;
      await Promise.all([closed, thread.ports.size === 0 && thread.worker.terminate()]);
    },
  };
}

function start(): Thread {
  let worker: Worker;
  try {
    // Without the program's flags and variables, which would load its hooks and agents again. The main thread prints Node's warnings.
    const env = { NODE_EXTRA_CA_CERTS: variable("NODE_EXTRA_CA_CERTS") ?? "", NODE_NO_WARNINGS: "1" };
    worker = new Worker(threadCode(), { eval: true, execArgv: [], env, name: "holdfast" });
  } catch (error) {
    throw refusal(messageOf(error));
  }
  const thread: Thread = { worker, ports: new Map() };
  let why = "it was terminated";
  worker.on("error", (error) => (why = `it threw: ${messageOf(error)}`));
  worker.on("exit", () => {
    if (running === thread) running = undefined;
    const ends = [...thread.ports.values()];
    thread.ports.clear();
    for (const end of ends) end(why);
  });
  return thread;
}

function refusal(why: string): ConfigError {
  return new ConfigError(
    `maxBlockMs renews a lease in a worker thread, and none could be started (${why}). Allow worker threads, or raise ttlMs instead`,
  );
}
