import stringWidth from "string-width";
import wrapAnsi from "wrap-ansi";

interface Room {
  readonly columns?: number;
  /** Whether to break a word that is longer than a line. */
  readonly hard?: boolean;
}

/** Wraps a line for a terminal, and indents the lines that continue it. */
export function folded(line: string, indent = "  ", { columns = 80, hard = false }: Room = {}): string {
  if (stringWidth(line) <= columns) return line;
  const lead = line.slice(0, Math.min(line.search(/[^ ]|$/), Math.floor(columns / 3)));
  const room = Math.max(1, columns - Math.max(lead.length, indent.length));
  return lead + wrapAnsi(line, room, { hard }).replaceAll("\n", `\n${indent}`);
}
