/**
 * `holdfast/valkey-glide`. GLIDE reconnects silently, possibly to a new incarnation of the server. So each connection is a separate client
 * that cannot log in twice.
 * Trusted: the kernel relies on this file to send each command once and in order, to give it its own reply, and to report every
 * reconnect.
 */
import { warnOfSurplus } from "../../call-forms.ts";
import type { ClientAdapter, ClientSession, DialTerms, SessionTerms } from "../../redis/connection.ts";
import { madeFrom } from "../../redis/identity.ts";
import { otherTrouble, TroubleError, troubleOf } from "../../redis/trouble.ts";
import { ConfigError } from "../../errors.ts";
import { warn } from "../../support/callbacks.ts";
import { messageOf, shownName } from "../../support/text.ts";

/** The part of the `GlideClient` class that this adapter needs. */
export interface GlideClientClass<Configuration extends GlideConfiguration> {
  /** Connects, and resolves to the client. */
  createClient(configuration: Configuration): Promise<GlideSession>;
}

/** The part of a `GlideClientConfiguration` that this adapter reads; all other fields are passed on. */
export interface GlideConfiguration {
  /** Exactly one address. */
  readonly addresses: readonly { readonly host: string; readonly port?: number }[];
  /** The database number; default 0. */
  readonly databaseId?: number;
  /** The connection name; default `holdfast:<owner>`. */
  readonly clientName?: string;
  /** User and password, or how to get them; default none. */
  readonly credentials?: object;
  /** Other settings of GLIDE; default its own. */
  readonly advancedConfiguration?: object;
}

/** The part of a GLIDE client that this adapter needs. */
export interface GlideSession {
  /** Sends a command. */
  customCommand(args: string[]): Promise<unknown>;
  /** Sets the password for reconnects. */
  updateConnectionPassword(password: string, immediateAuth: boolean): Promise<unknown>;
  /** Ends the connection. */
  close(): void;
}

/**
 * Creates a node for `createLocker` from GLIDE 2's client class and a configuration with one address. Changed `credentials` apply from the
 * next connection. Throws `ConfigError` for other arguments.
 *
 * @example
 * import { GlideClient } from "@valkey/valkey-glide";
 * import { createLocker } from "holdfast";
 * import { valkeyGlide } from "holdfast/valkey-glide";
 *
 * const node = valkeyGlide(GlideClient, { addresses: [{ host: "localhost", port: 6379 }] });
 * const locker = createLocker({ mode: "single", nodes: [node] });
 * await locker.close();
 */
export function valkeyGlide<Configuration extends GlideConfiguration>(
  glideClient: GlideClientClass<Configuration>,
  configuration: Configuration,
): ClientAdapter {
  warnOfSurplus("valkeyGlide", ["glideClient", "configuration"], arguments);
  const isClass = typeof glideClient === "function" && "createClient" in glideClient;
  if (!isClass || !Array.isArray(configuration?.addresses))
    throw new ConfigError(
      "valkeyGlide must be given the class GlideClient and its configuration: valkeyGlide(GlideClient, { addresses: [{ host, port }] })",
    );
  if (configuration.addresses.length !== 1)
    throw new ConfigError(
      `valkeyGlide must be given one address, got ${configuration.addresses.length}: each independent server is a node of its own`,
    );
  return madeFrom([glideClient, configuration], adapterTo(glideClient, configuration, {}));
}

/** `other` points to another server of a cluster. */
function adapterTo<Configuration extends GlideConfiguration>(
  glideClient: GlideClientClass<Configuration>,
  configuration: Configuration,
  other: Partial<Pick<GlideConfiguration, "addresses">>,
): ClientAdapter {
  let connecting: Promise<unknown> = Promise.resolve();
  // GLIDE cannot cancel a connection attempt, so each waits for the previous one.
  const connect = (overrides: object, { signal, connectTimeoutMs, unref }: SessionTerms) => {
    const connected = connecting.then(async () => {
      signal.throwIfAborted();
      const { advancedConfiguration } = configuration;
      const session = await glideClient.createClient({
        ...configuration,
        ...other,
        ...OVERRIDES,
        ...overrides,
        advancedConfiguration: { ...advancedConfiguration, connectionTimeout: connectTimeoutMs },
      });
      // GLIDE still sends queued requests after `close`; pending releases undo them.
      if (signal.aborted) session.close();
      else signal.addEventListener("abort", () => session.close(), { once: true });
      if (unref === true) letProcessExit(session);
      return session;
    });
    connecting = connected.catch(() => {});
    return connected.catch(refused);
  };
  return {
    name: addressOf({ ...configuration, ...other }),
    at: (host, port) => adapterTo(glideClient, configuration, { addresses: [{ host, port }] }),
    get connectionName() {
      return configuration.clientName || undefined;
    },
    open: async (terms: DialTerms): Promise<ClientSession> => {
      const isTls = "useTLS" in configuration && configuration.useTLS === true;
      for (const { host, port = 6379 } of other.addresses ?? configuration.addresses)
        terms.connectsTo?.({ host, port, isTls });
      const session = await connect(FOR_REQUESTS, terms);
      await bindToConnection(session, configuration);
      return {
        send: (args) =>
          session.customCommand([...args]).then(flattened, (error: unknown) => failed(error, terms.ended)),
        subscribe: async (channel, listener) => {
          await connect(forNotices(channel, listener), terms);
          session.close();
        },
      };
    },
  };
}

let hasWarnedOfUnref = false;

/** GLIDE's types hide the socket to its native core. From 2.6 on there is none, and only `close` lets go of the event loop. */
function letProcessExit(session: object): void {
  const { socket } = session as { socket?: { unref?(): unknown } };
  if (socket !== undefined) socket.unref?.();
  else if (!hasWarnedOfUnref) {
    hasWarnedOfUnref = true;
    warn(
      "unref has no effect with GLIDE 2.6 or later, whose clients keep the process running: call close()",
      "HOLDFAST_ARGUMENT",
    );
  }
}

/** GLIDE's enum values, repeated to avoid importing the package. */
const [RESP3, RESP2] = [0, 1];
const [PRIMARY, TEXT, EXACT_CHANNELS] = ["primary", 1, 0] as const;

/** The locker has its own timeouts. `requestTimeout` only ends requests that GLIDE holds back for a reconnect. */
const OVERRIDES: object = {
  requestTimeout: 10_000,
  lazyConnect: false,
  readFrom: PRIMARY,
  defaultDecoder: TEXT,
  pubsubSubscriptions: undefined,
  clientSideCache: undefined,
  compression: undefined,
};

/** Reconnects always fail (`bindToConnection`), so they are a minute apart. */
const FOR_REQUESTS: object = {
  protocol: RESP2,
  connectionBackoff: { numberOfRetries: 1, factor: 60_000, exponentBase: 1 },
};

/** GLIDE resubscribes silently. A missed notice only delays a waiter until its next poll. */
function forNotices(channel: string, listener: (message: string) => void): object {
  return {
    protocol: RESP3,
    pubsubSubscriptions: {
      channelsAndPatterns: { [EXACT_CHANNELS]: new Set([channel]) },
      callback: ({ message }: { readonly message: unknown }) => listener(String(message)),
    },
  };
}

const NO_PASSWORD = "holdfast: this client must not connect again";

/** Sets a wrong password for reconnects. A user without a password accepts any, and is therefore rejected. */
async function bindToConnection(session: GlideSession, { credentials }: GlideConfiguration): Promise<void> {
  await session.updateConnectionPassword(NO_PASSWORD, false);
  const username = credentials !== undefined && "username" in credentials ? credentials.username : undefined;
  if (typeof username !== "string") return;
  const acceptsAnyPassword = await session.customCommand(["AUTH", username, NO_PASSWORD]).then(
    () => true,
    () => false,
  );
  if (acceptsAnyPassword)
    throw new TroubleError(
      otherTrouble(
        `the user ${shownName(username)} needs a password on the server, or GLIDE could reconnect unnoticed`,
      ),
    );
}

/** GLIDE turns the flat reply of ZRANGE WITHSCORES into pairs, also in RESP 2. */
function flattened(reply: unknown): unknown {
  const isPair = (each: unknown): each is { key: unknown; value: unknown } =>
    typeof each === "object" && each !== null && "key" in each;
  return Array.isArray(reply) && reply.every(isPair)
    ? reply.flatMap(({ key, value }) => [key, String(value)])
    : reply;
}

/** Restores the server's error code, which the locker acts on. */
function failed(error: unknown, ended: (reason: string) => void): never {
  const message = messageOf(error);
  // GLIDE does not set `error.name`.
  const kind = error instanceof Error ? error.constructor.name : "";
  if (kind === "ConnectionError" || kind === "ClosingError") ended(message);
  const [, word = "", rest] =
    /^(?:An error was signalled by the server: - )?(\w+): (.*)$/s.exec(message) ?? [];
  if (rest === undefined) throw error;
  throw new Error(`${CODES[word] ?? word} ${rest}`, { cause: error });
}

const CODES: Readonly<Record<string, string>> = {
  ResponseError: "ERR",
  NoScriptError: "NOSCRIPT",
  ReadOnly: "READONLY",
  PermissionDenied: "NOPERM",
  BusyLoadingError: "LOADING",
  MasterDown: "MASTERDOWN",
  ClusterDown: "CLUSTERDOWN",
  Moved: "MOVED",
  Ask: "ASK",
  CrossSlot: "CROSSSLOT",
  TryAgain: "TRYAGAIN",
  ExecAbortError: "EXECABORT",
};

/** GLIDE puts the address before the reason. The second beginning is that of version 2.6. */
const CONNECTION_ERROR =
  /^(?:Connection error|Failed to create client)(?:: (?:\w+\()?Received error for address `[^`]*`: (.*))?/;

/** GLIDE retries by itself, and then says "timed out" for all but a refused login. */
function refused(error: unknown): never {
  const detail = messageOf(error).trim();
  const [start, reason = detail] = CONNECTION_ERROR.exec(detail) ?? [];
  if (/^(?:Password authentication failed- )?AuthenticationFailed/.test(reason))
    throw new Error("WRONGPASS invalid username-password pair or user is disabled.", { cause: error });
  const { cause } = troubleOf(reason);
  const isOpaque = start !== undefined && cause === "other";
  throw new TroubleError({ cause: isOpaque ? "dial-given-up" : cause, detail }, { cause: error });
}

function addressOf({ addresses: [address], databaseId }: GlideConfiguration): string {
  const name = `${address?.host}:${address?.port ?? 6379}`;
  return databaseId ? `${name}/${databaseId}` : name;
}
