/** Seeded bugs in what the lockers of a process share. */
import type { Mutant } from "./mutants.ts";

export const REDIS_MUTANTS: readonly Mutant[] = [
  {
    name: "the first locker that closes ends the connection of all",
    rule: "sharing",
    file: "src/redis/servers.ts",
    find: "if (server.users.size > 0) return",
    replace: "if (server.users.size < 0) return",
  },
  {
    name: "a closed server stays in the registry",
    rule: "sharing",
    file: "src/redis/servers.ts",
    find: "this.#open.delete(server);",
    replace: "",
  },
  {
    name: "lockers with different timeouts share a server",
    rule: "sharing",
    file: "src/redis/link.ts",
    find: "this.name, times, ",
    replace: "this.name, ",
  },
  {
    name: "lockers that wait for replicas share a connection",
    rule: "sharing",
    file: "src/redis/link.ts",
    find: "times.isExclusive === true && this",
    replace: "false",
  },
  {
    name: "a locker gets a reading from before its question",
    rule: "sharing",
    file: "src/redis/server.ts",
    find: "known.sentAt < maxAgeMs",
    replace: "known.sentAt < 250",
  },
  {
    name: "readings outlive their session",
    rule: "sharing",
    file: "src/redis/server.ts",
    find: "this.#readings.clear();",
    replace: "",
  },
  {
    name: "a locker stays on a connection with another locker's options",
    rule: "sharing",
    file: "src/redis/server.ts",
    find: "user.rejoin();",
    replace: "void 0;",
  },
  {
    name: "notices stay with the former server",
    rule: "sharing",
    file: "src/redis/server.ts",
    find: "this.notices.reconnect();",
    replace: "void 0;",
  },
  {
    name: "a closed locker stays subscribed",
    rule: "sharing",
    file: "src/redis/link.ts",
    find: "    server?.notices.remove(this.#channel);",
    replace: "",
  },
  {
    name: "a closed locker keeps its places in the limit",
    rule: "sharing",
    file: "src/redis/limit.ts",
    find: "window.underWay -= this.#underWay;",
    replace: "",
  },
  {
    name: "attempts pass the extensions of another locker",
    rule: "sharing",
    file: "src/redis/limit.ts",
    find: "each.waiting.size > 0",
    replace: "each.waiting.size < 0",
  },
  {
    name: "a busy server is taken for dead",
    rule: "sharing",
    file: "src/redis/health.ts",
    find: "this.#replies > before",
    replace: "this.#replies < before",
  },
];
