/** A host name that moves from one server to another, as the names of managed servers do. Resolved in this process only. */
import dns from "node:dns";

export interface MovingName {
  readonly host: string;
  /** Affects new connections only. */
  moveTo(address: string): void;
  /** Restores normal name resolution. */
  forget(): void;
}

interface LookupOptions {
  readonly all?: boolean;
}

type LookupCallback = (error: Error | null, address: unknown, family?: number) => void;

/** `lookupMs` delays each lookup. A function gives the addresses of each answer. */
export function movingName(
  host: string,
  address: string | (() => readonly string[]),
  lookupMs = 0,
): MovingName {
  const real = dns.lookup;
  let currentAddress = address;
  const lookup = (
    name: string,
    options: LookupOptions | number | LookupCallback,
    callback?: LookupCallback,
  ): void => {
    if (name !== host) return (real as (...args: unknown[]) => void)(name, options, callback);
    const answer = typeof options === "function" ? options : callback;
    const isAll = typeof options === "object" && options.all === true;
    const respond = () => {
      const all = typeof currentAddress === "string" ? [currentAddress] : currentAddress();
      return isAll
        ? answer?.(
            null,
            all.map((each) => ({ address: each, family: 4 })),
          )
        : answer?.(null, all[0], 4);
    };
    setTimeout(respond, lookupMs);
  };
  dns.lookup = lookup as unknown as typeof dns.lookup;
  return {
    host,
    moveTo: (next) => (currentAddress = next),
    forget: () => (dns.lookup = real),
  };
}
