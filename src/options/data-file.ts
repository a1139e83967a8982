/** Reads hand-written JSON, with comments and trailing commas, in UTF-8 or UTF-16. */
import stripJsonComments from "strip-json-comments";

import { faultInJson } from "./json-fault.ts";
import { bytesInFile } from "./small-file.ts";

/** Far deeper than any options, and far from a stack overflow in code that walks them. */
const DEPTH_MAX = 32;

/** Errors give a position but never quote the file, which may contain passwords. */
export function dataInFile(path: string): unknown {
  // Comments become spaces, which preserves positions.
  const data = parseJson(stripJsonComments(decodeText(bytesInFile(path)), { trailingCommas: true }));
  if (isDeeperThan(DEPTH_MAX, data)) throw new Error(`it is nested more than ${DEPTH_MAX} levels deep`);
  return data;
}

function isDeeperThan(levels: number, data: unknown): boolean {
  if (typeof data !== "object" || data === null) return false;
  return levels === 0 || Object.values(data).some((each) => isDeeperThan(levels - 1, each));
}

function parseJson(json: string): unknown {
  try {
    return JSON.parse(json);
  } catch {
    throw new Error(`it is not JSON at ${faultInJson(json)}`);
  }
}

/** Drops a byte-order mark. Rejects other encodings, because a wrong guess would corrupt passwords. */
export function decodeText(bytes: Uint8Array): string {
  const encoding = encodingOf(bytes);
  const lenient = new TextDecoder(encoding).decode(bytes);
  if (lenient.includes("\0")) throw new Error("it is binary, or in another encoding than UTF-8 or UTF-16");
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch {
    const before = lenient.split("\uFFFD", 1)[0] ?? "";
    throw new Error(`line ${before.split("\n").length} is not in UTF-8: save the file as UTF-8`);
  }
}

/** PowerShell writes UTF-16. Without a byte-order mark, a zero byte in the first character reveals it. */
function encodingOf([first, second]: Uint8Array): string {
  if ((first === 0xff && second === 0xfe) || (first !== undefined && first !== 0 && second === 0))
    return "utf-16le";
  return (first === 0xfe && second === 0xff) || first === 0 ? "utf-16be" : "utf-8";
}

/** Undefined for text that is not a number, or is ambiguous like `10.000`. */
export function numberIn(text: string): number | undefined {
  const number = /^[1-9]\d{0,2}(?:\.\d{3})+$/.test(text) || text === "" ? NaN : Number(text);
  return Number.isNaN(number) ? undefined : number;
}

/** Maps every string in `data` through `read`. List items get their list's field name. */
export function withTexts(
  data: unknown,
  read: (text: string, field: string) => unknown,
  field: string = "",
): unknown {
  if (typeof data === "string") return read(data, field);
  if (typeof data !== "object" || data === null) return data;
  if (Array.isArray(data)) return data.map((each) => withTexts(each, read, field));
  return Object.fromEntries(Object.entries(data).map(([name, each]) => [name, withTexts(each, read, name)]));
}
