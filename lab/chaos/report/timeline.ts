/** Draws a history: time runs to the right, with a lane for each client and each node. */
import { conditionsOf, type ConditionSpan, eventsOf, type History } from "../../history/history.ts";
import { overlapsOf } from "../../history/overlaps.ts";
import type { Span } from "../../history/spans.ts";
import type { PlayedScenario } from "../results/result.ts";
import { markAt, roomFor, share, spaced } from "./fluid.ts";
import { type Attributes, type Content, type Markup, tag, tooltip } from "./markup.ts";
import { type Hold, holdsOf, merged, NEVER_ANSWERED, type Wait, waitsOf } from "./spans.ts";
import { type TimeAxis, timeAxis, timeTicks } from "./time-axis.ts";
import { faultsInWords, nameIn } from "./story.ts";
import { signalsOf } from "./signals.ts";
import { ms, seconds } from "./words.ts";

const FLAG_ROW = 15;
const FLAG_ROWS_MAX = 4;
const CLIENT_LANE = 40;
const NODE_LANE = 22;
const AXIS = 22;
const FLAG_WIDTH = 14;
/** The minimum gap between fault flags in a row, in percent of a phone's width. */
const FLAG_SHARE = 5;
/** Names of lanes stand left of the drawing. */
const LANE_NAME = -8;

export function timelineOf(result: PlayedScenario): Markup {
  const { clients, nodes, history, scenario } = result;
  const activities = clients.map((client) => activityOf(client, result));
  const axis = timeAxis({ from: result.startedAt, to: result.endedAt }, busyTimes(activities, result));
  const flags = flagsOf(result, axis);
  const top = flags.rows * FLAG_ROW + 6;
  const nodesTop = top + clients.length * CLIENT_LANE + 8;
  const bottom = nodesTop + nodes.length * NODE_LANE + 2;
  const band = { y: top, height: nodesTop - 8 - top, class: "overlap" };
  // Other failures get the same red band as an overlap.
  const worst = result.verdict === "failed" && result.figures.overlapMs <= 0 ? result.worst : undefined;
  return tag(
    "svg",
    { height: bottom + AXIS, role: "img", class: "timeline", "aria-label": `timeline of ${scenario.name}` },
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
    healedLine(result, axis, top, bottom),
    result.hasFailedCheck && failedCheck(top, bottom),
  );
}

interface Activity {
  readonly client: string;
  readonly waits: readonly Wait[];
  readonly holds: readonly Hold[];
}

function activityOf(client: string, { history, endedAt }: PlayedScenario): Activity {
  return { client, waits: waitsOf(history, client, endedAt), holds: holdsOf(history, client) };
}

/** When a client holds or wants a lock, or a condition changes. */
function busyTimes(activities: readonly Activity[], { history, lateWork = [] }: PlayedScenario): Span[] {
  const moments = history.filter(({ type }) => type === "fault" || type === "condition" || type === "healed");
  return [
    // The wait of a killed client never ends.
    ...activities.flatMap(({ waits }) => waits.filter(({ refusedWith }) => refusedWith !== NEVER_ANSWERED)),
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

function losses(history: History, client: string, { x }: TimeAxis, y: number): Markup[] {
  return signalsOf(history)
    .filter(({ event }) => event.client === client)
    .map(({ event: { at, op, cause }, marginMs: margin, hindrance }) => {
      return markAt(
        x(at),
        y,
        { class: margin > 0 || hindrance !== undefined ? "loss" : "loss late" },
        tag("path", { d: "M0 9l-4 -8h8z" }),
        // The table counts the same signals.
        hindrance === undefined ? tag("text", besideLine(x(at), 7), `${ms(margin)} ms`) : undefined,
        tooltip(
          `${op} is told that it is lost (${cause}), ${ms(margin)} ms before its end${hindrance === undefined ? "" : `: ${hindrance}`}`,
        ),
      );
    });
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
    const { condition, from, to } = span;
    const place = { y: y + 3, height: NODE_LANE - 6, class: `is-${condition.replace(" ", "-")}` };
    const [left, right] = [frame.x(from), frame.x(to)];
    const room = roomFor(condition, right - left);
    const middleOf = { x: share((left + right) / 2), y: middle + 3.5 };
    const label = tag("text", { ...middleOf, class: `condition ${room}`.trim() }, condition);
    return [conditionBar(node, span, frame, place), room === undefined ? undefined : label];
  });
  return lane(nameIn(result, node), middle, "up", bars);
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

function healedLine({ history }: PlayedScenario, { x }: TimeAxis, top: number, bottom: number): Content {
  const [healed] = eventsOf(history, "healed");
  if (healed === undefined) return undefined;
  const place = x(healed.at);
  return markAt(
    place,
    0,
    { class: "healed" },
    tag("line", { x1: 0, x2: 0, y1: top, y2: bottom }),
    tag("text", besideLine(place, bottom - 4), "healed"),
  );
}

/** The check runs when all clients have ended. */
function failedCheck(top: number, bottom: number): Markup {
  const line = tag("line", { x1: 0, x2: 0, y1: top, y2: bottom });
  return markAt(100, 0, { class: "check" }, line, tag("text", besideLine(100, top + 4), "✗ check failed"));
}
