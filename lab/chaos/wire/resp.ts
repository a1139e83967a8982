/** Splits a stream of RESP2 or RESP3 into values. It only reads along, so it keeps no more detail than locks need. */

/** Bulk strings are Latin-1, one character for each byte. Numbers and booleans are their text; maps are flat lists. */
export type Value = string | null | Error | readonly Value[];

/** An out-of-band message of RESP3, which is no reply. */
export class Push extends Array<Value> {}

type Parsed = readonly [value: Value, end: number];

export class RespReader {
  #rest = "";

  read(chunk: Buffer): Value[] {
    const text = this.#rest + chunk.toString("latin1");
    const values: Value[] = [];
    let start = 0;
    for (let next = valueAt(text, start); next !== undefined; next = valueAt(text, start)) {
      values.push(next[0]);
      start = next[1];
    }
    this.#rest = text.slice(start);
    return values;
  }
}

/** Undefined if the value is incomplete. */
function valueAt(text: string, start: number): Parsed | undefined {
  const lineEnd = text.indexOf("\r\n", start);
  if (lineEnd < 0) return undefined;
  const [type, line, next] = [text.charAt(start), text.slice(start + 1, lineEnd), lineEnd + 2];
  const isSized = "$=!*~>%".includes(type);
  const size = Number(line);
  if (type === "_" || (isSized && !(size >= 0))) return [null, next];
  if (!isSized) return [type === "-" ? new Error(line) : line, next];
  if ("*~>%".includes(type)) return listAt(text, next, type, size);
  return text.length < next + size + 2 ? undefined : [text.slice(next, next + size), next + size + 2];
}

function listAt(text: string, start: number, type: string, size: number): Parsed | undefined {
  const list: Value[] = type === ">" ? new Push() : [];
  let end = start;
  while (list.length < (type === "%" ? 2 * size : size)) {
    const item = valueAt(text, end);
    if (item === undefined) return undefined;
    list.push(item[0]);
    end = item[1];
  }
  return [list, end];
}
