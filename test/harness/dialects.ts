/**
 * Imitates other Redis-compatible servers from their documentation or source. A proxy in front of a real server refuses the
 * commands they lack and rewrites INFO, also inside scripts.
 */
import { createHash } from "node:crypto";

import { type Rewrite, startRewritingProxy } from "./rewriting-proxy.ts";

interface Dialect {
  /** Overrides of INFO fields; undefined removes a field. */
  readonly info: Readonly<Record<string, string | undefined>>;
  /** Commands that clients and scripts may not use, and options that commands lack. */
  readonly refuses: readonly string[];
  /** Commands that only clients may use. */
  readonly refusesInScripts?: readonly string[];
  readonly undeclaredKeys?: boolean;
  /** CLUSTER SLOTS names only this address, and CLUSTER INFO has no election counters. */
  readonly isOneShard?: boolean;
}

const ADMIN_COMMANDS = "BGREWRITEAOF BGSAVE CONFIG DEBUG MIGRATE REPLICAOF SAVE SHUTDOWN SLAVEOF SYNC".split(
  " ",
);
const ADDED_AFTER_6_0 = ["ZRANGE BYSCORE", "PEXPIRE GT", "PEXPIRE NX", "CLIENT SETINFO", "CLIENT NO-EVICT"];
const NO_REPLICATION = {
  role: undefined,
  connected_slaves: undefined,
  master_replid: undefined,
  master_replid2: undefined,
};

/** The default of most services. */
const EVICTS = { maxmemory: "5000000000", maxmemory_policy: "volatile-lru" };
const ENTERPRISE = {
  info: { master_replid: undefined, master_replid2: undefined, redis_mode: "standalone" },
  refusesInScripts: ["INFO", "CLIENT", "ACL"],
  undeclaredKeys: false,
};

export const DIALECTS = {
  "Redis 6.0": { info: { redis_version: "6.0.16" }, refuses: ADDED_AFTER_6_0 },
  "Redis 5.0": {
    info: { redis_version: "5.0.6" },
    refuses: [...ADDED_AFTER_6_0, "ACL", "HELLO", "SET KEEPTTL"],
  },
  Dragonfly: {
    info: { dragonfly_version: "df-v1.37.0", run_id: undefined, master_replid2: undefined },
    refuses: ["CONFIG RESETSTAT", "DEBUG"],
    undeclaredKeys: false,
  },
  Upstash: {
    info: { upstash_version: "1.1.3", run_id: undefined, evicted_keys: undefined, ...NO_REPLICATION },
    refuses: ADMIN_COMMANDS,
    refusesInScripts: ["INFO"],
  },
  /** Also Redis Enterprise. In front of a cluster node, it imitates a clustered database or Azure's Enterprise policy. */
  "Redis Cloud": { ...ENTERPRISE, refuses: [...ADMIN_COMMANDS, "CLUSTER"] },
  /** With the OSS Cluster API. */
  "Azure Managed Redis": {
    ...ENTERPRISE,
    info: { ...ENTERPRISE.info, ...EVICTS },
    refuses: ADMIN_COMMANDS,
    isOneShard: true,
  },
  "ElastiCache Serverless": {
    info: EVICTS,
    refuses: ADMIN_COMMANDS,
    undeclaredKeys: false,
    isOneShard: true,
  },
  Memorystore: {
    info: EVICTS,
    refuses: ADMIN_COMMANDS,
  },
  "a service that reports all ids": { info: {}, refuses: ADMIN_COMMANDS, refusesInScripts: ["INFO"] },
  Garnet: { info: { garnet_version: "1.0.48" }, refuses: [] },
} satisfies Readonly<Record<string, Dialect>>;

/** Starts a proxy that makes `target` behave like the named dialect. */
export async function startDialect(
  target: string,
  name: keyof typeof DIALECTS,
): ReturnType<typeof startRewritingProxy> {
  const dialect: Dialect = DIALECTS[name];
  const prelude = luaPrelude(dialect);
  let port = "";
  const sha1 = (lua: string) => createHash("sha1").update(lua).digest("hex");
  /** Maps the digest of each original script to that of its wrapped version. */
  const wrappedShas = new Map<string, string>();
  const withPrelude = (lua: string): string => {
    const script = `${prelude}\n${lua}`;
    wrappedShas.set(sha1(lua), sha1(script));
    return script;
  };
  const rewrite: Rewrite = ([command = "", ...args]) => {
    const [first = "", ...rest] = args;
    switch (command.toUpperCase()) {
      case "EVAL":
        return [command, withPrelude(first), ...rest];
      case "EVALSHA":
        return [command, wrappedShas.get(first) ?? first, ...rest];
      case "SCRIPT":
        if (first.toUpperCase() === "LOAD") return [command, first, ...rest.map(withPrelude)];
        return [command, first, ...rest.map((sha) => wrappedShas.get(sha) ?? sha)];
      case "INFO":
        return ["EVAL", `${prelude}\nreturn fakeInfo(unpack(ARGV))`, "0", ...args];
      case "CLUSTER":
        if (dialect.isOneShard === true) return ["EVAL", ONE_SHARD, "0", first.toUpperCase(), port];
    }
    return refusalCommand(dialect, [command, ...args]) ?? [command, ...args];
  };
  const proxy = await startRewritingProxy(target, rewrite);
  port = new URL(proxy.url).port;
  return proxy;
}

const ONE_SHARD = `
if ARGV[1] == 'INFO' then return 'cluster_state:ok\\r\\ncluster_slots_assigned:16384\\r\\ncluster_size:1\\r\\n' end
return {{0, 16383, {'127.0.0.1', tonumber(ARGV[2]), 'one'}}}`;

function refusalCommand({ refuses }: Dialect, words: readonly string[]): readonly string[] | undefined {
  const [command, ...options] = words.map((word) => word.toUpperCase());
  const isRefused = refuses.some((each) => {
    const [name, option] = each.split(" ");
    return name === command && (option === undefined || options.includes(option));
  });
  const error = `ERR unknown command '${command}', with args beginning with: `;
  return isRefused ? ["EVAL", "return redis.error_reply(ARGV[1])", "0", error] : undefined;
}

/** A prelude for every script, which shadows `redis`. */
function luaPrelude({ info, refuses, refusesInScripts = [], undeclaredKeys = true }: Dialect): string {
  const fields = Object.entries(info);
  return `
local real, declared = redis, {}
for _, key in ipairs(KEYS) do declared[key] = true end
local keyless = {INFO = true, TIME = true, PUBLISH = true, PUBSUB = true, CLUSTER = true}
local refuses = {${refuses.map((each) => `'${each}'`).join(", ")}}
local forbidden = {${refusesInScripts.map((each) => `${each} = true`).join(", ")}}
local function fakeInfo(...)
  local text = real.call('INFO', ...)
${fields.map(([name]) => `  text = string.gsub(text, '%f[%w_]${name}:[^\\r]*\\r\\n', '')`).join("\n")}
  return (string.gsub(text, '# Server\\r\\n', '%0${fields.map(([name, value]) => (value === undefined ? "" : `${name}:${value}\\r\\n`)).join("")}'))
end
local function refusal(command, ...)
  if forbidden[command] then return 'ERR This Redis command is not allowed from script' end
  for _, each in ipairs(refuses) do
    local name, option = string.match(each, '^(%S+) ?(.*)$')
    if name == command and option == '' then return 'ERR Unknown Redis command called from script' end
    for _, word in ipairs({...}) do if name == command and word == option then return 'ERR syntax error' end end
  end
  if ${undeclaredKeys} or keyless[command] then return end
  for i = 1, (command == 'MGET' or command == 'DEL') and select('#', ...) or 1 do
    if not declared[select(i, ...)] then return 'ERR script tried accessing undeclared key' end
  end
end
local redis = setmetatable({
  pcall = function(...)
    local wrong = refusal(...)
    if wrong then return {err = wrong} end
    if ... == 'INFO' then return fakeInfo(select(2, ...)) end
    return real.pcall(...)
  end,
  call = function(...)
    local wrong = refusal(...)
    if wrong then error(wrong) end
    if ... == 'INFO' then return fakeInfo(select(2, ...)) end
    return real.call(...)
  end,
}, {__index = real})`;
}
