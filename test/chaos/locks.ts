/** A sound lock as a user's module, and variants with one change each. */
const SOUND = `
import { randomUUID } from "node:crypto";
import { Redis } from "ioredis";
const IF_OURS = "return redis.call('get', KEYS[1]) == ARGV[1] and redis.call('pexpire', KEYS[1], ARGV[2]) or 0";
let clients;
let refusals = 0;
export default async ({ name: client, servers, key, sleep, holds }) => {
  clients ??= servers.slice(0, 1).map((url) => new Redis(url, { maxRetriesPerRequest: 1 }).on("error", () => {}));
  const [name, value, until] = ["lock:" + key, randomUUID(), performance.now() + 2_900];
  const onMost = async (call) => {
    const votes = (await Promise.allSettled(clients.map(call))).filter((vote) => vote.value).length;
    return votes > clients.length / 2;
  };
  if (await onMost(async (redis) => redis.set(name, value, "PX", 3_000, "NX"))) {
    const over = holds({ forMs: until - performance.now() });
    await sleep(100);
    over();
  } else await sleep((++refusals * (7 + 6 * client.slice(1))) % 50); // Differs by client, which resolves split votes.
  await onMost(async (redis) => redis.eval(IF_OURS, 1, name, value, 0));
};`;
const SET = 'redis.set(name, value, "PX", 3_000, "NX")';
const RELEASE = "redis.eval(IF_OURS, 1, name, value, 0)";
const GET_DEL = SOUND.replace(RELEASE, "(await redis.get(name)) === value && redis.del(name)");
const QUORUM = SOUND.replace(".slice(0, 1)", "");
const KEEPER = SOUND.replace(
  /const over = [^]*over\(\);/,
  `const over = holds();
    let end = until;
    const timer = setInterval(async () => {
      const now = performance.now();
      if (now > end - 500) over("lost");
      else if (await onMost((redis) => redis.eval(IF_OURS, 1, name, value, 3_000))) end = now + 2_900;
    }, 200);
    await sleep(100);
    clearInterval(timer);
    over();`,
);

const HOLDS = "one holder at a time";
const DELETED = "deleted another client's lock: two holders";

export const LOCKS: readonly (readonly [name: string, scenario: string, sentence: string, code: string])[] = [
  ["sound", "release-stalled", HOLDS, SOUND],
  ["keeper", "holder-paused", HOLDS, KEEPER],
  ["two-of-three", "far-nodes", HOLDS, QUORUM.replace("> clients.length / 2", ">= 2")],
  ["half", "far-nodes", "took the lock without a majority", QUORUM.replace("votes >", "votes >=")],
  ["silent-keeper", "holder-paused", "did not report in time", KEEPER.replace('over("lost")', "return")],
  ["get-del", "release-stalled", DELETED, GET_DEL],
  [
    "get-del-timeout",
    "release-stalled",
    DELETED,
    GET_DEL.replace("{ maxRet", "{ commandTimeout: 1_500, maxRet"),
  ],
  [
    "get-set",
    "asking-stalled",
    "checked and took",
    SOUND.replace(SET, "!(await redis.get(name)) && redis.psetex(name, 3_000, value)"),
  ],
  [
    "setnx-expire",
    "killed-while-asking",
    "left a lock that does not expire",
    SOUND.replace(SET, "(await redis.setnx(name, value)) && redis.expire(name, 3)"),
  ],
  [
    "fails-open",
    "cut-off",
    "granted a lock without reaching",
    SOUND.replace(SET, `${SET}.catch(() => true)`),
  ],
  [
    "one-fence",
    "no-fault",
    "gave a later holder no larger fence",
    SOUND.replace("{ forMs", "{ fence: 1, forMs"),
  ],
];
