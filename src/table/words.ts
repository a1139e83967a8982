/**
 * A run of a command's words. It is encoded once, however many servers or calls get it.
 * Kernel: one holder and rising fences depend on this file.
 */

export class Words {
  readonly list: readonly string[];
  #text: string | undefined;

  constructor(list: readonly string[]) {
    this.list = list;
  }

  /** In RESP. Each word begins with the line break that ends the one before. */
  get text(): string {
    if (this.#text !== undefined) return this.#text;
    // Most words are ASCII, and one count of bytes shows that.
    const text = joined(this.list, false);
    return (this.#text = Buffer.byteLength(text) === text.length ? text : joined(this.list, true));
  }
}

export function commandText(parts: readonly Words[]): string {
  let count = 0;
  let text = "";
  for (let at = 0; at < parts.length; at++) {
    const part = parts[at] as Words;
    count += part.list.length;
    text += part.text;
  }
  return `*${count}${text}\r\n`;
}

/** For a client library, which encodes them itself. */
export function wordsOf(parts: readonly Words[]): string[] {
  const words: string[] = [];
  for (const { list } of parts) words.push(...list);
  return words;
}

function joined(list: readonly string[], countsBytes: boolean): string {
  let text = "";
  for (let at = 0; at < list.length; at++) {
    const word = list[at] as string;
    const length = countsBytes ? Buffer.byteLength(word) : word.length;
    text += (HEADERS[length] ?? headerOf(length)) + word;
  }
  return text;
}

const headerOf = (length: number): string => `\r\n$${length}\r\n`;
const HEADERS = Array.from({ length: 256 }, (_, length) => headerOf(length));
