/** The requests that chaos sends to a service, as a user writes them: `POST /wallets/1/deposit {"amount":5}`. */
import { randomUUID } from "node:crypto";
import { validateHeaderName, validateHeaderValue } from "node:http";

import { shownName } from "../../../src/for-lab.ts";

export interface ServiceRequest {
  readonly method: string;
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string;
}

const REQUEST = /^(?:([a-z]+)\s+)?(\/[!-~]*)(?:\s+(.*))?$/is;

/** Why the text is no request; undefined if it is one. */
export function requestObjection(text: string): string | undefined {
  return REQUEST.test(text.trim())
    ? undefined
    : `must be a method, a URL-encoded path and an optional body, such as 'POST /pay {"id":1}', got ${shownName(text)}`;
}

export function headerObjection(text: string): string | undefined {
  const [name, value] = headerIn(text);
  try {
    validateHeaderName(name);
    validateHeaderValue(name, value);
    return undefined;
  } catch {
    // The value may be a secret.
    return "must be a name, a colon and a value, such as 'Accept: text/plain'";
  }
}

function headerIn(text: string): [name: string, value: string] {
  const [, name = "", value = ""] = /^([^:]*):(.*)$/s.exec(text) ?? [];
  return [name.trim().toLowerCase(), value.trim()];
}

/** `{id}` becomes a new UUID, the same one throughout the request. */
export function requestFrom(text: string, headers: readonly string[]): ServiceRequest {
  const id = randomUUID();
  const filled = (template: string) => template.replaceAll("{id}", id);
  const [, method = "GET", path = "/", body = ""] = REQUEST.exec(filled(text.trim())) ?? [];
  const type = /^[{[]/.test(body) ? "application/json" : "application/x-www-form-urlencoded";
  const own = Object.fromEntries(headers.map((header) => headerIn(filled(header))));
  return {
    method: method.toUpperCase(),
    path,
    body,
    headers: { ...(body && { "content-type": type }), ...own },
  };
}
