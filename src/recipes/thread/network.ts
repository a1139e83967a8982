/** The defaults by which a process connects. Node keeps them for each thread, so flags and calls of the program don't reach a new one. */
import dns from "node:dns";
import net from "node:net";
import tls from "node:tls";
import { isDeepStrictEqual } from "node:util";

export interface NetworkDefaults {
  readonly certificates: readonly string[];
  readonly tls: object;
  readonly rejectUnauthorized: string;
  readonly dnsOrder: ReturnType<typeof dns.getDefaultResultOrder>;
  readonly selectsFamily: boolean;
  readonly familyTimeoutMs: number;
}

/** Other runtimes may lack some of the functions. */
export function networkDefaults(): NetworkDefaults {
  const { DEFAULT_CIPHERS, DEFAULT_ECDH_CURVE, DEFAULT_MAX_VERSION, DEFAULT_MIN_VERSION } = tls;
  return {
    certificates: tls.getCACertificates?.("default"),
    tls: { DEFAULT_CIPHERS, DEFAULT_ECDH_CURVE, DEFAULT_MAX_VERSION, DEFAULT_MIN_VERSION },
    rejectUnauthorized: process.env["NODE_TLS_REJECT_UNAUTHORIZED"] ?? "",
    dnsOrder: dns.getDefaultResultOrder?.(),
    selectsFamily: net.getDefaultAutoSelectFamily?.(),
    familyTimeoutMs: net.getDefaultAutoSelectFamilyAttemptTimeout?.(),
  };
}

/** Sets only what differs: the list of certificates omits the store of `--use-openssl-ca`, and would replace it. */
export function setNetworkDefaults(wanted: NetworkDefaults): void {
  const own = networkDefaults();
  const differs = (name: keyof NetworkDefaults) => !isDeepStrictEqual(wanted[name], own[name]);
  if (differs("certificates")) tls.setDefaultCACertificates?.(wanted.certificates);
  if (differs("tls")) Object.assign(tls, wanted.tls);
  if (differs("rejectUnauthorized")) process.env["NODE_TLS_REJECT_UNAUTHORIZED"] = wanted.rejectUnauthorized;
  if (differs("dnsOrder")) dns.setDefaultResultOrder(wanted.dnsOrder);
  if (differs("selectsFamily")) net.setDefaultAutoSelectFamily(wanted.selectsFamily);
  if (differs("familyTimeoutMs")) net.setDefaultAutoSelectFamilyAttemptTimeout(wanted.familyTimeoutMs);
}
