/** The rendering and key handling of `top`. Pure. A frame has exactly the terminal's height and at most its width. */
import { span } from "../../flags.ts";
import {
  type FleetView,
  hasText,
  isSearching,
  type LockView,
  type NodeView,
  type Order,
  ORDERS,
  sorted,
} from "../../fleet/fleet-view.ts";
import {
  type Column,
  padded,
  printable,
  shortened,
  tableLines,
  widthOf,
  wrapped,
} from "../../output/layout.ts";
import { lockCells, lockRemarks, ownerOf, troubleOf, waiterName } from "../../output/lock-rows.ts";
import type { Terminal } from "../../output/terminal.ts";
import { fleetVerdict } from "../../fleet/verdict.ts";

export interface TopState {
  readonly view: FleetView | undefined;
  readonly order: Order;
  /** Case-insensitive search text for keys, owners and holders. */
  readonly filter: string;
  readonly mode: "list" | "filter" | "lock" | "confirm" | "help";
  /** The id of the selected lock. If that lock is gone, the first one is selected. */
  readonly selected: string | undefined;
  /** The lock as shown in the confirmation prompt, so that a later holder is not released. */
  readonly asked: LockView | undefined;
  /** The result of the last action. */
  readonly message: string;
}

export const TOP_START: TopState = {
  view: undefined,
  order: "age",
  filter: "",
  mode: "list",
  selected: undefined,
  asked: undefined,
  message: "",
};

export interface KeyPress {
  readonly name: string;
  /** The typed character, if any. */
  readonly text: string;
}

/** A side effect for top.ts to perform. */
type TopAction =
  | { readonly kind: "quit" }
  | { readonly kind: "refresh" }
  | { readonly kind: "release"; readonly lock: LockView };

export interface Step {
  readonly state: TopState;
  readonly action?: TopAction;
}

export function shownLocks({ view, order, filter }: TopState): LockView[] {
  return sorted(
    (view?.locks ?? []).filter((lock) => hasText(lock, filter)),
    order,
  );
}

function idOf({ shard, key }: LockView): string {
  return `${shard}\n${key}`;
}

function selectedIn(state: TopState, locks: readonly LockView[]): number {
  return Math.max(
    0,
    locks.findIndex((lock) => idOf(lock) === state.selected),
  );
}

/** `page` is the number of locks per page. */
export function pressed(state: TopState, key: KeyPress, page: number): Step {
  if (state.mode === "filter") return { state: filtering(state, key) };
  const locks = shownLocks(state);
  const lock = locks[selectedIn(state, locks)];
  if (state.mode === "confirm") return confirming(state, key);
  switch (key.name) {
    case "q":
      return { state, action: { kind: "quit" } };
    case "escape":
      return { state: state.mode === "list" ? { ...state, filter: "" } : { ...state, mode: "list" } };
    case "return":
    case "enter":
    case "i":
      if (lock === undefined || state.mode === "lock") return { state: { ...state, mode: "list" } };
      return { state: { ...state, mode: "lock", selected: idOf(lock) } };
    case "r":
      if (lock === undefined) return { state };
      return { state: { ...state, mode: "confirm", asked: lock, selected: idOf(lock), message: "" } };
    case "s":
      return { state: { ...state, order: next(state.order), message: "" } };
    case "space":
      return { state, action: { kind: "refresh" } };
    default:
      return { state: typed(state, key, locks, page) };
  }
}

function typed(
  state: TopState,
  { name, text }: KeyPress,
  locks: readonly LockView[],
  page: number,
): TopState {
  if (text === "/") return { ...state, mode: "filter", message: "" };
  if (text === "?" || name === "h") return { ...state, mode: state.mode === "help" ? "list" : "help" };
  const by = MOVES[name]?.(page);
  if (by === undefined || locks.length === 0) return state;
  const to = Math.min(locks.length - 1, Math.max(0, selectedIn(state, locks) + by));
  const lock = locks[to];
  return { ...state, message: "", selected: lock === undefined ? undefined : idOf(lock) };
}

const MOVES: Readonly<Record<string, (page: number) => number>> = {
  up: () => -1,
  k: () => -1,
  down: () => 1,
  j: () => 1,
  pageup: (page) => -page,
  pagedown: (page) => page,
  home: () => -Infinity,
  end: () => Infinity,
};

function next(order: Order): Order {
  return ORDERS[(ORDERS.indexOf(order) + 1) % ORDERS.length] ?? "age";
}

function filtering(state: TopState, { name, text }: KeyPress): TopState {
  switch (name) {
    case "return":
    case "enter":
      return { ...state, mode: "list" };
    case "escape":
      return { ...state, mode: "list", filter: "" };
    case "backspace":
      return { ...state, filter: state.filter.replace(/.$/su, "") };
    default:
      return printable(text) === text ? { ...state, filter: state.filter + text } : state;
  }
}

function confirming({ asked, ...state }: TopState, { name }: KeyPress): Step {
  const back = { ...state, asked: undefined, mode: "list" } as const;
  if (asked === undefined || name !== "y") return { state: { ...back, message: "left as it is" } };
  const message = `releasing ${printable(asked.key)} ...`;
  return { state: { ...back, message }, action: { kind: "release", lock: asked } };
}

/** The node table takes at most a third of the screen. */
function nodeLines(nodes: number, rows: number): number {
  return Math.min(nodes, Math.max(1, Math.floor(rows / 3)));
}

export function pageOf(state: TopState, rows: number): number {
  return Math.max(1, rows - nodeLines(state.view?.nodes.length ?? 0, rows) - 5);
}

export function frame(state: TopState, columns: number, rows: number, paint: Terminal["paint"]): string[] {
  const { view } = state;
  const lines =
    view === undefined
      ? ["asking the nodes ..."]
      : [headline(view, state, paint), ...bodyOf(state, view, columns, rows, paint)];
  const foot = footer(state, columns, rows, paint);
  const body = Array.from({ length: Math.max(0, rows - foot.length) }, (_, index) => lines[index] ?? "");
  return [...body, ...foot].slice(-rows).map((line) => shortened(line, columns));
}

function bodyOf(
  state: TopState,
  view: FleetView,
  columns: number,
  rows: number,
  paint: Terminal["paint"],
): readonly string[] {
  if (state.mode === "help") return HELP_LINES;
  const locks = shownLocks(state);
  if (state.mode === "lock") {
    const lock = locks.find((each) => idOf(each) === state.selected);
    return lock === undefined ? ["", "  it is free now"] : lockLines(lock, columns, paint);
  }
  return [
    ...nodeTable(view.nodes, columns, rows, paint),
    "",
    ...lockTable(state, locks, columns, rows, paint),
  ];
}

function headline(
  { nodes, locks, atMs, isComplete }: FleetView,
  { filter }: TopState,
  { strong, bad }: Terminal["paint"],
): string {
  const able = nodes.filter(({ votes }) => votes).length;
  const waiting = locks.reduce((sum, lock) => sum + lock.waiting, 0);
  const isQuorate = fleetVerdict(nodes).canLock;
  const parts = [
    strong("holdfast"),
    isQuorate
      ? `${able} of ${nodes.length} nodes may vote`
      : bad(`NO QUORUM: ${able} of ${nodes.length} nodes may vote`),
    `${locks.length} ${locks.length === 1 ? "lock" : "locks"}${isComplete ? "" : " or more"}`,
    `${waiting} waiting`,
    new Date(atMs).toISOString().slice(11, 19),
    ...(filter === "" ? [] : [`/${printable(filter)}`]),
  ];
  return parts.join("  ");
}

function nodeTable(
  nodes: readonly NodeView[],
  columns: number,
  rows: number,
  paint: Terminal["paint"],
): string[] {
  const titles: Column[] = [
    { title: "node", narrowest: 12 },
    { title: "state" },
    { title: "answer" },
    { title: "clock" },
    { title: "", narrowest: 0 },
  ];
  // If not all nodes fit, unhealthy ones come first.
  const isWell = ({ votes }: NodeView) => votes === true;
  const count = nodeLines(nodes.length, rows);
  const shown =
    count === nodes.length
      ? nodes
      : [...nodes].sort((a, b) => Number(isWell(a)) - Number(isWell(b))).slice(0, count);
  const cells = shown.map((node) => [
    printable(node.shard === "" ? node.node : `${node.shard}/${node.node}`),
    node.state,
    node.latencyMs === undefined ? "-" : `${node.latencyMs.toFixed(1)} ms`,
    node.skewMs === undefined ? "-" : `${node.skewMs >= 0 ? "+" : ""}${node.skewMs.toFixed(1)} ms`,
    isWell(node) ? printable(node.warning ?? "") : troubleOf(node),
  ]);
  const [head = "", ...lines] = tableLines(titles, cells, columns, "  ");
  return [
    paint.dim(head),
    ...lines.map((line, index) => {
      const node = shown[index];
      return node === undefined || isWell(node) ? line : paint.bad(line);
    }),
  ];
}

/** Narrower terminals show the fence only in the detail view. */
const WIDE = 100;

function lockTable(
  state: TopState,
  locks: readonly LockView[],
  columns: number,
  rows: number,
  paint: Terminal["paint"],
): string[] {
  if (locks.length === 0) return [`  ${whyEmpty(state)}`];
  const hasFence = columns >= WIDE;
  const titles: Column[] = [
    { title: "key", narrowest: 12 },
    { title: "owner", narrowest: 10 },
    { title: "age" },
    { title: "left" },
    ...(hasFence ? [{ title: "fence" }] : []),
    { title: "waits" },
    { title: "", narrowest: 0 },
  ];
  const page = pageOf(state, rows);
  const selected = selectedIn(state, locks);
  const first = Math.max(0, Math.min(selected - Math.floor(page / 2), locks.length - page));
  const shown = locks.slice(first, first + page);
  const cells = shown.map((lock) => {
    const [key = "", owner = "", age = "", left = "", fence = "", waits = ""] = lockCells(lock);
    return [key, owner, age, left, ...(hasFence ? [fence] : []), waits, noteOn(lock)];
  });
  const [head = "", ...lines] = tableLines(titles, cells, columns, "  ");
  return [
    paint.dim(head),
    ...lines.map((line, index) => {
      const lock = shown[index];
      if (first + index === selected) return paint.chosen(padded(`>${line.slice(1)}`, columns));
      return lock === undefined || lock.state === "held" ? line : paint.bad(line);
    }),
  ];
}

function whyEmpty({ view, filter }: TopState): string {
  const isEarly = view !== undefined && isSearching(view);
  if (filter !== "") return `no key or owner matches${isEarly ? " yet" : ""}; Esc shows all`;
  return isEarly ? "no locks yet: the scan has not ended" : "no locks";
}

function noteOn(lock: LockView): string {
  const bad = lockRemarks(lock).filter(({ isBad }) => isBad);
  return bad[0]?.text ?? "";
}

function lockLines(lock: LockView, columns: number, paint: Terminal["paint"]): string[] {
  const { key, holder, fence, largestFence, ageMs, remainingMs, nodes, waiters, waiting } = lock;
  const facts = [
    ["key", printable(key)],
    ["holder", printable(holder)],
    ["state", lock.state],
    ["age", ageMs === undefined ? "unknown" : span(ageMs)],
    ["left", Number.isFinite(remainingMs) ? span(remainingMs) : "no end"],
    ["fence", fence === undefined ? "unknown: the holder's value has none" : String(fence)],
    ["largest seen", String(largestFence)],
  ];
  const cells = nodes.map((node) => [
    printable(node.node),
    node.answered ? printable(node.holder ?? "free") : "no answer",
    node.holder === undefined || !Number.isFinite(node.remainingMs) ? "" : span(node.remainingMs),
    node.fence === 0 ? "" : String(node.fence),
  ]);
  const titles = [
    { title: "node" },
    { title: "holder", narrowest: 12 },
    { title: "for" },
    { title: "fence" },
  ];
  const [head = "", ...table] = tableLines(titles, cells, columns, "  ");
  return [
    "",
    ...facts.map(([name = "", value = ""]) => `  ${padded(name, 13)}${value}`),
    ...lockRemarks(lock)
      .filter(({ isBad }) => isBad)
      .map(({ text }) => paint.bad(`  ${text}`)),
    "",
    paint.dim(head),
    ...table,
    "",
    paint.dim(`  ${waiting === 0 ? "no client waits" : `${waiting} waiting, the longest first`}`),
    ...waiters.map((each) => `  ${waiterName(each)} for ${span(each.waitedMs)}`),
  ];
}

const HELP_LINES = [
  "",
  "  up, down, j, k, PgUp, PgDn, Home, End   move",
  "  s        sort by age, remaining ttl, key, owner, waiting clients",
  "  /        filter by key or owner; Esc shows all again",
  "  Enter    one lock: answer of each node, waiting clients; Esc goes back",
  "  r        release the lock, after a confirmation (as holdfast release)",
  "  Space    refresh now",
  "  q        quit",
  "",
  "  age: since the acquire. left: until it expires unless it is extended.",
  "  largest seen: the largest fence of any attempt, including failed ones.",
  "  answer: latency of the node. clock: ahead of the median of the nodes.",
  "  On servers with millions of keys, locks that are held at the start appear",
  '  as a scan finds them; it says "or more" until it has ended.',
];

/** Long texts take more lines. If the screen has too few, their end stays visible, which has the keys to press or the outcome. */
function footer(state: TopState, columns: number, rows: number, paint: Terminal["paint"]): string[] {
  const { asked, filter, message, mode, order } = state;
  const strong = (text: string) => wrapped(text, columns).map((line) => paint.strong(line));
  if (mode === "filter") return strong(`/${filter}_   Enter keeps it, Esc shows all`);
  if (mode === "confirm" && asked !== undefined)
    return question(asked, columns, rows).map((line) => paint.bad(line));
  if (message !== "") return strong(message);
  if (mode === "lock") return [paint.dim("Esc back  r release  q quit")];
  return [paint.dim(`up/down  s sort: ${order}  / filter  Enter inspect  r release  ? help  q quit`)];
}

/** Shows the key, the holder and the answers on any screen. The key and the holder each get half of the other lines. */
function question(lock: LockView, columns: number, rows: number): string[] {
  const parts = [`Release ${printable(lock.key)},`, `held by ${ownerOf(lock)}?`];
  const whole = [...parts, ANSWERS].join(" ");
  if (widthOf(whole) <= columns) return [whole];
  const most = Math.max(1, Math.floor((rows - 1) / 2));
  const cut = (lines: readonly string[]): readonly string[] =>
    lines.length <= most ? lines : [...lines.slice(0, most - 1), lines.slice(most - 1).join(" ")];
  return [...parts.flatMap((part) => cut(wrapped(part, columns))), ANSWERS];
}

const ANSWERS = "y or n";
