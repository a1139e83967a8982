/** Reads hand-written JSON, with comments and trailing commas, in UTF-8 or UTF-16. */
import { readFileSync, statSync } from "node:fs";

import { parse, printParseErrorCode, visit } from "jsonc-parser";

/** Far above a config file that inlines a CA bundle for each node. A larger limit lets a wrong path take more memory. */
const MIB_MAX = 64;
/** Far deeper than any options, and far from a stack overflow in code that walks them. */
const DEPTH_MAX = 32;
const SYNTAX = { allowTrailingComma: true };

/** An error continues "cannot be read: ". It never quotes the file, which may contain passwords. */
export function dataInFile(path: string): unknown {
  const stats = statSync(path);
  if (!stats.isFile() && !stats.isFIFO()) throw new Error("it is a folder or a device, not a file");
  if (stats.size > MIB_MAX * 2 ** 20) throw new Error(`it is larger than ${MIB_MAX} MiB`);
  const text = decodeText(readFileSync(path));
  // `parse` would skip what it cannot read.
  visit(text, { onError: refuseSyntax, onArrayBegin: limitDepth, onObjectBegin: limitDepth }, SYNTAX);
  return parse(text, [], SYNTAX);
}

function refuseSyntax(code: number, _offset: number, _length: number, line: number, column: number): never {
  const fault = printParseErrorCode(code)
    .replaceAll(/\B[A-Z]/g, " $&")
    .toLowerCase();
  throw new Error(
    `it is not JSON at line ${line + 1}, column ${column + 1}: ${fault}. ` +
      'Write names and strings in straight double quotes, with \\" for " and \\\\ for \\',
  );
}

function limitDepth(
  _offset: number,
  _length: number,
  _line: number,
  _column: number,
  path: () => unknown[],
): void {
  if (path().length >= DEPTH_MAX) throw new Error(`it is nested more than ${DEPTH_MAX} levels deep`);
}

/** JSON begins with a byte-order mark or an ASCII character, so two bytes give its encoding (RFC 4627). PowerShell writes UTF-16. */
export function decodeText(bytes: Buffer): string {
  const start = bytes.toString("hex", 0, 2);
  const encoding = /^(?:fffe|..00)/.test(start)
    ? "utf-16le"
    : /^(?:feff|00)/.test(start)
      ? "utf-16be"
      : "utf-8";
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch (cause) {
    // A replaced character would corrupt a password or a key prefix.
    throw new Error("it is not text in UTF-8 or UTF-16: save the file as UTF-8", { cause });
  }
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
