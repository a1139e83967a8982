/** Generated secrets in the forms that connection settings take. Every host is a closed port of this machine. */
import * as fc from "fast-check";

export interface ValueWithSecret {
  readonly value: string;
  /** The secret, and its encodings in the value. */
  readonly secrets: readonly string[];
}

const CHARACTERS = "abcdefghjkmnpqrstuvwxyzABCDEFGHJKMNPQRSTUVWXYZ0123456789".split("");
/** Without `@`: in a URL that lacks its host, the rest of such a password is a valid host, and would be dialled. */
const MARKS = ["", "", ..."-_.+/=#?&,;:% \"'".split("")];

/** The fixed start makes each part unlike any word of a message. */
const part = fc
  .string({ unit: fc.constantFrom(...CHARACTERS), minLength: 5, maxLength: 20 })
  .map((text) => `Zq8${text}`);

const ADDRESS = "127.0.0.1:1";
const base64 = (text: string) => Buffer.from(text).toString("base64");
const asJson = (password: string) =>
  JSON.stringify({ sentinels: [{ host: "127.0.0.1", port: 1 }], name: "locks", password });

const SCHEMES =
  "redis rediss valkey REDIS reids https redis+sentinel redis-sentinel sentinel redis+cluster".split(" ");

const FORMS: readonly ((secret: string) => string)[] = [
  ...SCHEMES.flatMap((scheme) => [
    (secret: string) => `${scheme}://:${secret}@${ADDRESS}`,
    (secret: string) => `${scheme}://${secret}@${ADDRESS}/zero`,
    (secret: string) => `${scheme}://app:${secret}`,
    (secret: string) => `${scheme}://app:${secret}@${ADDRESS},${ADDRESS}/0#locks`,
    (secret: string) => `${scheme}://${ADDRESS}/0?auth=${secret}@x`,
    (secret: string) => `${scheme}://${ADDRESS}/locks,password=${secret}`,
    (secret: string) => `${scheme}://${encodeURIComponent(`app:${secret}@${ADDRESS}`)}`,
  ]),
  (secret) => `ioredis://${base64(asJson(secret))}`,
  (secret) => `localhost,password=${secret},ssl=False`,
  (secret) => `${ADDRESS},user=app,password=${secret}`,
  (secret) => `Server=127.0.0.1;Pwd=${secret};`,
  (secret) => `app:${secret}@${ADDRESS}`,
  (secret) => `${ADDRESS}:${secret}`,
  (secret) => `redis-cli -h 127.0.0.1 -p 1 -a ${secret}`,
  (secret) => `REDIS_URL=redis://:${secret}@${ADDRESS}`,
  (secret) => `unix://:${secret}@/nowhere/redis.sock`,
  (secret) => `/nowhere/redis.sock,password=${secret}`,
  (secret) => `Bearer ${secret}`,
  asJson,
];

export const valuesWithSecret: fc.Arbitrary<ValueWithSecret> = fc
  .tuple(part, fc.constantFrom(...MARKS), part, fc.constantFrom(...FORMS))
  .map(([first, mark, second, form]) => {
    const secret = first + mark + second;
    return { value: form(secret), secrets: [first, second, base64(asJson(secret)).slice(-16, -4)] };
  });

/** Ignores case, since URL parsers lower that of a host. */
export function leaksIn(said: string, { secrets }: ValueWithSecret): string[] {
  return secrets.filter((secret) => said.toLowerCase().includes(secret.toLowerCase()));
}
