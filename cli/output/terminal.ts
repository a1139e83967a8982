/** Results go to stdout, diagnostics to stderr. Colours and redrawing are used only on a terminal. */
import { createInterface } from "node:readline/promises";
import { styleText } from "node:util";

import { clipLines, truncate, wrapText } from "./layout.ts";

export interface Terminal {
  /** Writes to stdout. */
  readonly line: (text: string) => void;
  /** Writes to stderr. */
  readonly error: (text: string) => void;
  readonly isTerminal: boolean;
  readonly hasColours: boolean;
  /** The terminal's width, or Infinity without a terminal. */
  readonly columns: number;
  readonly paint: Paint;
  /** Opens the alternate screen, which the caller must close. Requires `isTerminal`. */
  readonly screen: () => Screen;
  /** Opens a status line, which the caller must close. Without a terminal, only its first text is printed. */
  readonly progress: () => Progress;
  /** Asks yes or no; undefined without a terminal. */
  readonly ask: (question: string) => Promise<boolean | undefined>;
}

type Paint = Readonly<Record<"good" | "bad" | "dim" | "strong" | "chosen", (text: string) => string>>;

export interface Screen {
  readonly size: Size;
  /** Renders `view` now and after each resize. Long lines wrap. */
  readonly show: (view: (size: Size) => string) => void;
  /** Redraws after another program has written to the terminal. */
  readonly redraw: () => void;
  /** Restores the normal screen, and by default prints the last frame there. */
  readonly close: (keepsLastFrame?: boolean) => void;
}

interface Size {
  readonly columns: number;
  readonly rows: number;
}

export interface Progress {
  /** Whether every text is shown, and not only the first. */
  readonly isLive: boolean;
  readonly update: (text: string) => void;
  readonly close: () => void;
}

const ESC = "\u001b[";

export function terminal(): Terminal {
  const isTerminal = canRedraw(process.stdout);
  const hasColours = isTerminal && process.stdout.hasColors();
  const painted = (style: Parameters<typeof styleText>[0]) => (text: string) =>
    hasColours ? styleText(style, text) : text;
  return {
    isTerminal,
    hasColours,
    get columns() {
      return isTerminal ? terminalSize(process.stdout).columns : Infinity;
    },
    paint: {
      good: painted("green"),
      bad: painted("red"),
      dim: painted("dim"),
      strong: painted("bold"),
      chosen: painted("inverse"),
    },
    line: (text) => console.log(text),
    error: (text) => console.error(text),
    screen: () => openScreen(process.stdout),
    progress: () => (canRedraw(process.stderr) ? liveProgress(process.stderr) : firstLineProgress()),
    ask: async (question) => {
      if (!isTerminal || process.stdin.isTTY !== true) return undefined;
      const prompt = createInterface({ input: process.stdin, output: process.stdout });
      try {
        return /^y(es)?$/i.test((await prompt.question(`${question} [y/N] `)).trim());
      } finally {
        prompt.close();
      }
    },
  };
}

function canRedraw(stream: NodeJS.WriteStream): boolean {
  return stream.isTTY === true && process.env["TERM"] !== "dumb";
}

/** Some terminals report no size, or 0. */
function terminalSize(stream: NodeJS.WriteStream): Size {
  return { columns: stream.columns || 80, rows: stream.rows || 24 };
}

/** Uses the alternate screen, which leaves the scrollback intact even after a resize. */
function openScreen(stream: NodeJS.WriteStream): Screen {
  let view: (size: Size) => string = () => "";
  const render = (): string[] => {
    const size = terminalSize(stream);
    return wrapText(view(size), size.columns);
  };
  const draw = (): void => {
    const { rows } = terminalSize(stream);
    const lines = clipLines(render(), rows);
    // Clear before writing: after a full line the cursor is still on the last column, which would be erased.
    const drawn = lines.map((line) => `${ESC}2K${line}`).join("\r\n");
    stream.write(`${ESC}H${drawn}${ESC}0m${lines.length < rows ? `\r\n${ESC}J` : ""}`);
  };
  const enter = (): void => void stream.write(`${ESC}?1049h${ESC}?25l`);
  const redraw = (): void => {
    enter();
    draw();
  };
  const restore = (): void => void stream.write(`${ESC}?25h${ESC}?1049l`);
  enter();
  stream.on("resize", draw);
  // The shell has used the terminal while this process was suspended.
  process.on("SIGCONT", redraw).on("exit", restore);
  return {
    get size() {
      return terminalSize(stream);
    },
    show: (next) => {
      view = next;
      draw();
    },
    redraw,
    close: (keepsLastFrame = true) => {
      stream.off("resize", draw);
      process.off("SIGCONT", redraw).off("exit", restore);
      restore();
      if (keepsLastFrame) stream.write(`${render().join("\n")}\n`);
    },
  };
}

function liveProgress(stream: NodeJS.WriteStream): Progress {
  return {
    isLive: true,
    update: (text) => {
      // Leave the last column empty, or the cursor would wrap.
      stream.write(`\r${ESC}2K${truncate(text, terminalSize(stream).columns - 1)}`);
    },
    close: () => void stream.write(`\r${ESC}2K`),
  };
}

function firstLineProgress(): Progress {
  let hasPrinted = false;
  return {
    isLive: false,
    update: (text) => {
      if (!hasPrinted) console.error(text);
      hasPrinted = true;
    },
    close: () => {},
  };
}
