/** The certificates of tls/, as server and client options. The README there explains why they are checked in. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";

/** From the checkout, not from beside this file: the build folder has no certificates. */
const FOLDER = join(process.cwd(), "test", "harness", "tls");

/** Makes a redis-server also listen for TLS on `port`, and require our client certificate. */
export function tlsArguments(port: number): string[] {
  const options = {
    "tls-port": String(port),
    "tls-cert-file": join(FOLDER, "server.crt"),
    "tls-key-file": join(FOLDER, "server.key"),
    "tls-ca-cert-file": join(FOLDER, "ca.crt"),
  };
  return Object.entries(options).flatMap(([name, value]) => [`--${name}`, value]);
}

/** For CONFIG SET: a certificate that no client accepts for a server. */
export const UNTRUSTED: readonly string[] = [
  "tls-cert-file",
  join(FOLDER, "client.crt"),
  "tls-key-file",
  join(FOLDER, "client.key"),
];

/** For ioredis's `tls`. */
export function clientTls(): { ca: string; cert: string; key: string } {
  return { ca: read("ca.crt"), cert: read("client.crt"), key: read("client.key") };
}

/** For a TLS server of Node. The certificate is for localhost and 127.0.0.1. */
export function serverTls(): { cert: string; key: string } {
  return { cert: read("server.crt"), key: read("server.key") };
}

function read(name: string): string {
  return readFileSync(join(FOLDER, name), "utf8");
}
