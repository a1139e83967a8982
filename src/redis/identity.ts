/**
 * When two node inputs are equal, so that their lockers may share connections.
 * Trusted: the kernel relies on this file to share a connection only among lockers with the same server and login.
 */
const origins = new WeakMap<object, readonly unknown[]>();
const serials = new WeakMap<object, number>();
let serial = 0;
/** Reaches `tls.key[0].pem`, and ends cycles. */
const DEPTH_MAX = 5;

/** Declares that `input` equals every other input with its address that was made from equal `parts`. */
export function madeFrom<T extends object>(parts: readonly unknown[], input: T): T {
  const flat = parts.flatMap((part) => origins.get(part as object) ?? [part]);
  if (!flat.includes(input)) origins.set(input, flat);
  return input;
}

/** Data counts by its present value; functions, clients and other instances count by reference. Contains passwords: never show it. */
export function identityOf(value: unknown, depth = 0): string {
  if (typeof value === "string") return JSON.stringify(value);
  if (value === null || (typeof value !== "object" && typeof value !== "function")) return String(value);
  const parts = origins.get(value);
  if (parts !== undefined) return parts.map((part) => identityOf(part)).join(" ");
  if (Buffer.isBuffer(value)) return `<${value.toString("base64")}>`;
  if (depth < DEPTH_MAX && isData(value)) {
    // A getter counts as a function: it may sign a new token each time.
    const fields = Object.entries(Object.getOwnPropertyDescriptors(value)).map(
      ([name, field]) =>
        `${name}:${identityOf("value" in field ? field.value : Reflect.get(field, "get"), depth + 1)}`,
    );
    return `{${fields.sort().join()}}`;
  }
  if (!serials.has(value)) serials.set(value, serial++);
  return `#${serials.get(value)}${loginOf(value)}`;
}

/** A client with new credentials must not inherit the login of its earlier lockers. */
function loginOf({ options }: { options?: object }): string {
  const { username, password } = Object.getOwnPropertyDescriptors(options ?? {});
  return JSON.stringify([username?.value, password?.value]);
}

/** An adapter or client written as a literal may keep state in its fields. */
function isData(value: object): boolean {
  const isPlain = Object.getPrototypeOf(Object.getPrototypeOf(value) ?? value) === null;
  return Array.isArray(value) || (isPlain && !("open" in value || "duplicate" in value));
}
