/** Draws a history: time runs to the right, with a lane for each client and each node. */
import { conditionsOf, type ConditionSpan, eventsOf, type History } from "../../history/history.ts";
import { overlapsOf } from "../../history/overlaps.ts";
import type { Span } from "../../history/spans.ts";
import { type Wait, waitsOf } from "../../history/waits.ts";
import type { PlayedScenario } from "../results/result.ts";
import { type Label, markAt, roomFor, share, spaced } from "./fluid.ts";
import { type Attributes, type Content, type Markup, tag, tooltip } from "./markup.ts";
import { type Hold, holdsOf, merged } from "./spans.ts";
import { type TimeAxis, timeAxis, timeTicks } from "./time-axis.ts";
import { faultsInWords, nameIn } from "./story.ts";
import { signalsOf } from "./signals.ts";
import { ms, seconds } from "./words.ts";

const FLAG_ROW = 15;
const FLAG_ROWS_MAX = 4;
const CLIENT_LANE = 40;
const NODE_LANE = 22;
const AXIS = 22;
/** Below the axis, "healed" and a failed check each have a row, where they cover no other label. */
const NOTE_ROW = 14;
const FLAG_WIDTH = 14;
/** The minimum gap between fault flags in a row, in percent of a phone's width. */
const FLAG_SHARE = 5;
/** Names of lanes stand left of the drawing. */
const LANE_NAME = -8;

export function timelineOf(result: PlayedScenario): Markup {
  const { clients, nodes, history, scenario } = result;
  const waits = waitsOf(history, result.endedAt);
  const activities = clients.map((client) => activityOf(client, waits, history));
  const axis = timeAxis({ from: result.startedAt, to: result.endedAt }, busyTimes(activities, result));
  const flags = flagsOf(result, axis);
  const top = flags.rows * FLAG_ROW + 6;
  const nodesTop = top + clients.length * CLIENT_LANE + 8;
  const bottom = nodesTop + nodes.length * NODE_LANE + 2;
  const band = { y: top, height: nodesTop - 8 - top, class: "overlap" };
  const notes = notesOf(result, axis);
  // Other failures get the same red band as an overlap.
  const worst = result.verdict === "failed" && result.figures.overlapMs <= 0 ? result.worst : undefined;
  return tag(
    "svg",
    {
      height: bottom + AXIS + notes.length * NOTE_ROW,
      role: "img",
      class: "timeline",
      "aria-label": `timeline of ${scenario.name}`,
    },
    ticks(axis, top, bottom),
    overlapsOf(history).map((span) =>
      bar(span, axis, band, `two leases of one key at once for ${ms(span.to - span.from)} ms`),
    ),
    result.presence?.map((span) =>
      bar(span, axis, { y: nodesTop - 6, height: 5, class: span.isMajority ? "majority" : "minority" }),
    ),
    worst && bar(worst, axis, band, worst.words),
    flags.lines(bottom),
    activities.map((each, index) => clientLane(each, top + index * CLIENT_LANE, result, axis)),
    nodes.map((node, index) => nodeLane(node, nodesTop + index * NODE_LANE, result, axis)),
    axis.cuts.map((cut) => cutOut(cut, axis, top, bottom)),
    flags.marks,
    notes.map((note, row) => noteLine(note, top, bottom, bottom + AXIS + row * NOTE_ROW + 7)),
  );
}

interface Activity {
  readonly client: string;
  readonly waits: readonly Wait[];
  readonly holds: readonly Hold[];
}

function activityOf(client: string, waits: readonly Wait[], history: History): Activity {
  return { client, waits: waits.filter((wait) => wait.client === client), holds: holdsOf(history, client) };
}

/** When a client holds or wants a lock, or a condition changes. */
function busyTimes(activities: readonly Activity[], { history, lateWork = [] }: PlayedScenario): Span[] {
  const moments = history.filter(({ type }) => type === "fault" || type === "condition" || type === "healed");
  return [
    ...activities.flatMap(({ waits }) => waits),
    ...activities.flatMap(({ holds }) => holds),
    ...lateWork,
    ...moments.map(({ at }) => ({ from: at, to: at })),
  ];
}

function cutOut(cut: Span, { x }: TimeAxis, top: number, bottom: number): Markup {
  const [from, to] = [x(cut.from), x(cut.to)];
  const length = `${seconds(cut.to - cut.from)} s`;
  const text = tag("text", { class: "cut", transform: "rotate(-90)" }, `${length} left out`);
  return tag(
    "g",
    {},
    tag("rect", { x: share(from), width: share(to - from), y: top, height: bottom - top, class: "cut" }),
    markAt((from + to) / 2, (top + bottom) / 2, {}, text),
    tooltip(`nothing happens for ${length}`),
  );
}

/** Keeps the shortest bars visible. */
const BAR_SHARE_MIN = 0.1;

function bar(span: Span, { x }: TimeAxis, attributes: Attributes, title?: string): Markup {
  const from = x(span.from);
  const width = share(Math.max(x(span.to) - from, BAR_SHARE_MIN));
  return tag("rect", { x: share(from), width, ...attributes }, title && tooltip(title));
}

function vertical(place: number, y1: number, y2: number, style: string, title?: Markup): Markup {
  return tag("line", { x1: share(place), x2: share(place), y1, y2, class: style }, title);
}

function lane(name: string, middle: number, style: string, content: Content): Markup {
  const label = tag("text", { x: LANE_NAME, y: middle + 4, class: "lane" }, name);
  return tag(
    "g",
    {},
    label,
    tag("line", { x1: 0, x2: "100%", y1: middle, y2: middle, class: style }),
    content,
  );
}

function ticks(axis: TimeAxis, top: number, bottom: number): Markup {
  const labels = timeTicks(axis);
  return tag(
    "g",
    {},
    labels.map(({ at }) => vertical(at, top, bottom, "grid")),
    spaced(labels).map(({ at, text, room }) =>
      tag("text", { x: share(at), y: bottom + 15, class: `tick ${room}`.trim() }, text),
    ),
  );
}

function clientLane(
  { client, waits, holds }: Activity,
  y: number,
  result: PlayedScenario,
  frame: TimeAxis,
): Markup {
  const { history, endedAt, lateWork = [] } = result;
  const middle = y + CLIENT_LANE / 2 - 3;
  const box = { y: y + 2, height: CLIENT_LANE - 8, class: "away" };
  return lane(nameIn(result, client), middle, "base", [
    conditionsOf(history, client, endedAt).map((span) => conditionBar(client, span, frame, box)),
    merged(waits, frame.unitMs).map((wait) => waitLine(wait, frame, middle)),
    merged(holds, frame.unitMs / 2).map((hold) => holdBars(hold, frame, middle)),
    lateWork
      .filter((span) => span.client === client)
      .map((span) =>
        bar(
          span,
          frame,
          { y: middle - 5, height: 10, class: "late-work" },
          `works without its lock for ${ms(span.to - span.from)} ms`,
        ),
      ),
    losses(history, client, frame, y),
    writes(history, client, frame, y + CLIENT_LANE - 9),
  ]);
}

function conditionBar(target: string, span: ConditionSpan, axis: TimeAxis, box: Attributes): Markup {
  return bar(span, axis, box, `${target} is ${span.condition} for ${ms(span.to - span.from)} ms`);
}

function waitLine({ op, from, to, refusedWith }: Wait, { x }: TimeAxis, y: number): Markup {
  const style = refusedWith === undefined ? "wait" : "wait refused";
  const title = tooltip(`${op} waits ${ms(to - from)} ms: ${refusedWith ?? "acquired"}`);
  return tag("line", { x1: share(x(from)), x2: share(x(to)), y1: y, y2: y, class: style }, title);
}

function holdBars(hold: Hold, frame: TimeAxis, middle: number): Content {
  const valid = { from: hold.from, to: Math.max(hold.validUntil, hold.to) };
  const title = `${hold.op} holds for ${ms(hold.to - hold.from)} ms, fence ${hold.fence}, valid for ${ms(hold.validUntil - hold.from)} ms`;
  return [
    bar(valid, frame, { y: middle - 9, height: 18, class: "valid" }, title),
    bar(hold, frame, { y: middle - 5, height: 10, class: "hold" }, title),
  ];
}

function losses(history: History, client: string, { x }: TimeAxis, y: number): Content {
  const signals = signalsOf(history).filter(({ event }) => event.client === client);
  const marks = signals.map(({ event: { at, op, cause }, marginMs, hindrance }) =>
    markAt(
      x(at),
      y,
      { class: marginMs > 0 || hindrance !== undefined ? "loss" : "loss late" },
      tag("path", { d: "M0 9l-4 -8h8z" }),
      tooltip(
        `${op} is told that it is lost (${cause}), ${ms(marginMs)} ms before its end${hindrance === undefined ? "" : `: ${hindrance}`}`,
      ),
    ),
  );
  // The table counts the same signals. A label may stand on either side of its mark, so it needs twice its width.
  const margins = signals.flatMap(({ event, marginMs, hindrance }) => {
    const margin = `${ms(marginMs)} ms`;
    return hindrance === undefined ? [{ at: x(event.at), text: margin.repeat(2), margin }] : [];
  });
  const labels = spaced(margins).map(({ at, margin, room }) =>
    markAt(at, y, { class: `margin ${room}`.trim() }, tag("text", besideLine(at, 7), margin)),
  );
  return [marks, labels];
}

/** Right of a line, or left of it where the drawing ends. */
function besideLine(place: number, y: number): Attributes {
  return place > BESIDE_MAX ? { x: -6, y, "text-anchor": "end" } : { x: 6, y, "text-anchor": "start" };
}

const BESIDE_MAX = 82;
/** Stored writes closer than this are drawn as one. */
const WRITE_SHARE = 0.15;

/** A stored write is a tick, a refused one a cross. */
function writes(history: History, client: string, { x }: TimeAxis, y: number): Content {
  let last = -Infinity;
  return eventsOf(history, "write")
    .filter((event) => event.client === client)
    .flatMap(({ at, op, isStored }) => {
      const place = x(at);
      if (!isStored) {
        const title = tooltip(`${op} writes: refused for its fence`);
        return [
          markAt(place, y, { class: "write refused" }, tag("path", { d: "M-3 0l6 6m0 -6l-6 6" }), title),
        ];
      }
      if (place - last < WRITE_SHARE) return [];
      last = place;
      const title = tooltip(`${op} writes: stored`);
      return [vertical(place, y, y + 5, "write", title)];
    });
}

function nodeLane(node: string, y: number, result: PlayedScenario, frame: TimeAxis): Markup {
  const { history, endedAt } = result;
  const middle = y + NODE_LANE / 2;
  const spans = conditionsOf(history, node, endedAt).filter(({ to }) => to > frame.from);
  const bars = spans.map((span) => {
    const place = { y: y + 3, height: NODE_LANE - 6, class: `is-${span.condition.replace(" ", "-")}` };
    return conditionBar(node, span, frame, place);
  });
  const fitting = spans.flatMap(({ condition: text, from, to }) => {
    const [left, right] = [frame.x(from), frame.x(to)];
    const fit = roomFor(text, right - left);
    return fit === undefined ? [] : [{ at: (left + right) / 2, text, fit }];
  });
  // A node can have several conditions at once.
  const labels = spaced(fitting).map(({ at, text, fit, room }) =>
    tag("text", { x: share(at), y: middle + 3.5, class: `condition ${fit || room}`.trim() }, text),
  );
  return lane(nameIn(result, node), middle, "up", [bars, labels]);
}

/** Draws the faults by number, in as many rows as needed, each with a line down through the lanes. */
function flagsOf(result: PlayedScenario, { x }: TimeAxis) {
  const ends: number[] = [];
  const placed = faultsInWords(result).map((event, index) => {
    const place = x(event.at);
    const free = ends.findIndex((end) => end <= place);
    const row = free >= 0 ? free : Math.min(ends.length, FLAG_ROWS_MAX - 1);
    ends[row] = place + FLAG_SHARE;
    return { place, row, number: index + 1, title: event.words };
  });
  const top = (row: number) => row * FLAG_ROW + 1;
  return {
    rows: Math.max(1, ends.length),
    marks: placed.map(({ place, row, number, title }) =>
      markAt(
        place,
        top(row),
        { class: "flag" },
        tag("rect", { x: -FLAG_WIDTH / 2, y: 0, width: FLAG_WIDTH, height: FLAG_ROW - 2, rx: 2 }),
        tag("text", { x: 0, y: 10 }, number),
        tooltip(title),
      ),
    ),
    lines: (bottom: number) => placed.map(({ place, row }) => vertical(place, top(row), bottom, "flagline")),
  };
}

interface Note extends Label {
  readonly style: string;
}

function notesOf({ history, hasFailedCheck }: PlayedScenario, { x }: TimeAxis): Note[] {
  const healings = eventsOf(history, "healed").slice(0, 1);
  return [
    ...healings.map(({ at }) => ({ at: x(at), text: "healed", style: "healed" })),
    // The check runs when all clients have ended.
    ...(hasFailedCheck ? [{ at: 100, text: "✗ check failed", style: "check" }] : []),
  ];
}

/** The line skips the axis, so that it strikes no time through. */
function noteLine({ at, text, style }: Note, top: number, bottom: number, y: number): Markup {
  const line = (y1: number, y2: number) => tag("line", { x1: 0, x2: 0, y1, y2 });
  return markAt(
    at,
    0,
    { class: style },
    line(top, bottom),
    line(y - 9, y + 2),
    tag("text", besideLine(at, y), text),
  );
}
