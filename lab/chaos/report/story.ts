/** A scenario as text: its faults in plain words, and the output of each process with the faults in between. */
import { printable } from "../../../src/for-lab.ts";
import { eventsOf } from "../../history/history.ts";
import type { OutputLine, PlayedScenario } from "../results/result.ts";
import { type Content, type Markup, tag } from "./markup.ts";

/** `c1` and `n1` in words. */
export function nameIn({ evidence }: PlayedScenario, name: string): string {
  return name.replaceAll(/\b([cn])(?=\d+\b)/g, (letter) =>
    letter === "n" ? "server " : evidence ? "copy " : "client ",
  );
}

/** `%` stands for the target. Other faults are shown by their names. */
const SENTENCES: Readonly<Record<string, string>> = {
  kill: "% killed",
  restart: "% restarted",
  "restart empty": "% restarted without data",
  pause: "% paused",
  resume: "% resumed",
  stop: "% paused",
  continue: "% resumed",
  "kill a client": "% killed",
  "start anew": "% restarted",
  "become the primary": "failover to %",
  "take the master's place": "failover to %",
  "become a replica": "% made a replica",
  isolate: "% cut off from replicas and Sentinels",
  "end the isolation": "% reconnected to replicas and Sentinels",
  "take the keys": "a stranger takes the keys on %",
  "free the keys": "the stranger leaves %",
  "forbid writes": "writes forbidden on %",
  "allow everybody": "permissions restored on %",
  "refuse connections": "connections refused: %",
  cut: "network cut: %",
  "heal the network": "network repaired: %",
  "reset connections": "connections reset: %",
  "drop replies": "replies dropped: %",
};

export interface Told {
  readonly at: number;
  readonly words: string;
}

/** In the order of their numbers on the timeline. */
export function faultsInWords(result: PlayedScenario): Told[] {
  return eventsOf(result.history, "fault").map(({ at, fault, target }) => {
    const who = nameIn(result, target).replaceAll("+", ", ");
    const sentence = Object.hasOwn(SENTENCES, fault) ? SENTENCES[fault] : undefined;
    return { at, words: sentence?.replace("%", () => who) ?? `${fault}: ${who}` };
  });
}

export function timeIn({ startedAt }: PlayedScenario, at: number): string {
  return `${((at - startedAt) / 1_000).toFixed(3)} s`;
}

interface Entry extends Told {
  readonly kind?: "fault" | "gap";
}

function entriesOf(result: PlayedScenario, lines: readonly OutputLine[]): Entry[] {
  const own = lines.flatMap(({ at, number, text }, index): Entry[] => {
    const missing = number - 1 - (lines[index - 1]?.number ?? 0);
    const line = { at, words: printable(text.replaceAll("\t", "  ")) };
    return missing > 0 ? [{ at, kind: "gap", words: `(${missing} lines left out)` }, line] : [line];
  });
  const faults = faultsInWords(result).map(({ at, words }, index): Entry => ({
    at,
    kind: "fault",
    words: `[${index + 1}] ${words}`,
  }));
  return [...faults, ...own].sort((a, b) => a.at - b.at);
}

/** For a file of the run's folder. */
export function outputAsText(result: PlayedScenario, lines: readonly OutputLine[]): string {
  return entriesOf(result, lines)
    .map(
      ({ at, kind, words }) =>
        `${timeIn(result, at).padStart(10)}  ${kind === undefined ? "" : "--- "}${words}\n`,
    )
    .join("");
}

export function outputPanes(result: PlayedScenario): Content {
  const sources = Object.entries(result.output ?? {});
  if (sources.length === 0) return undefined;
  const pane = ([name, lines]: (typeof sources)[number]): Markup => {
    const rows = entriesOf(result, lines).map(({ at, kind, words }) =>
      tag("div", { class: kind }, tag("span", { class: "at" }, timeIn(result, at)), " ", words),
    );
    return tag("figure", {}, tag("figcaption", {}, nameIn(result, name)), tag("pre", { tabindex: 0 }, rows));
  };
  const summary = tag("summary", {}, "Output, on the timeline's clock");
  return tag(
    "details",
    { open: result.verdict !== "passed" },
    summary,
    tag("div", { class: "output" }, sources.map(pane)),
  );
}
