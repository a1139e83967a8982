/** The rendering and key handling of `top`. Pure. A frame has exactly the terminal's height and at most its width. */
import { type FleetView, formatDuration, type NodeView, type SeenLock } from "../../../src/for-cli.ts";
import { hasText, type Order, ORDERS, sortLocks } from "../../fleet/fleet-view.ts";
import {
  type Column,
  padToWidth,
  printable,
  tableLines,
  truncate,
  widthOf,
  wrapText,
} from "../../output/layout.ts";
import {
  anomaliesOf,
  describeCounts,
  describeNode,
  describeOwner,
  describeRemaining,
  describeSilence,
  describeWaiter,
  lockCells,
} from "../../output/lock-rows.ts";
import type { Terminal } from "../../output/terminal.ts";

export interface TopState {
  readonly view: FleetView | undefined;
  readonly order: Order;
  /** Case-insensitive search text for keys, owners and notes. */
  readonly filter: string;
  readonly mode: "list" | "filter" | "lock" | "confirm" | "help";
  /** The id of the selected lock. If that lock is gone, the first one is selected. */
  readonly selected: string | undefined;
  /** The lock as shown in the confirmation prompt, so that a later holder is not released. */
  readonly lockToRelease: SeenLock | undefined;
  /** The result of the last action. */
  readonly message: string;
}

export const INITIAL_STATE: TopState = {
  view: undefined,
  order: "age",
  filter: "",
  mode: "list",
  selected: undefined,
  lockToRelease: undefined,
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
  | { readonly kind: "release"; readonly lock: SeenLock };

export interface Step {
  readonly state: TopState;
  readonly action?: TopAction;
}

export function shownLocks({ view, order, filter }: TopState): SeenLock[] {
  return sortLocks(
    (view?.locks ?? []).filter((lock) => hasText(lock, filter)),
    order,
  );
}

function lockId({ shard, key }: SeenLock): string {
  return `${shard}\n${key}`;
}

function selectedIndex(state: TopState, locks: readonly SeenLock[]): number {
  return Math.max(
    0,
    locks.findIndex((lock) => lockId(lock) === state.selected),
  );
}

export function handleKey(state: TopState, key: KeyPress, locksPerPage: number): Step {
  if (state.mode === "filter") return { state: handleFilterKey(state, key) };
  const locks = shownLocks(state);
  const lock = locks[selectedIndex(state, locks)];
  if (state.mode === "confirm") return handleConfirmKey(state, key);
  switch (key.name) {
    case "q":
      return { state, action: { kind: "quit" } };
    case "escape":
      return { state: state.mode === "list" ? { ...state, filter: "" } : { ...state, mode: "list" } };
    case "return":
    case "enter":
    case "i":
      if (lock === undefined || state.mode === "lock") return { state: { ...state, mode: "list" } };
      return { state: { ...state, mode: "lock", selected: lockId(lock) } };
    case "r":
      if (lock === undefined) return { state };
      return {
        state: { ...state, mode: "confirm", lockToRelease: lock, selected: lockId(lock), message: "" },
      };
    case "s":
      return { state: { ...state, order: nextOrder(state.order), message: "" } };
    case "space":
      return { state, action: { kind: "refresh" } };
    default:
      return { state: handleNavigationKey(state, key, locks, locksPerPage) };
  }
}

function handleNavigationKey(
  state: TopState,
  { name, text }: KeyPress,
  locks: readonly SeenLock[],
  locksPerPage: number,
): TopState {
  if (text === "/") return { ...state, mode: "filter", message: "" };
  if (text === "?" || name === "h") return { ...state, mode: state.mode === "help" ? "list" : "help" };
  const by = MOVES[name]?.(locksPerPage);
  if (by === undefined || locks.length === 0) return state;
  const to = Math.min(locks.length - 1, Math.max(0, selectedIndex(state, locks) + by));
  const lock = locks[to];
  return { ...state, message: "", selected: lock === undefined ? undefined : lockId(lock) };
}

const MOVES: Readonly<Record<string, (locksPerPage: number) => number>> = {
  up: () => -1,
  k: () => -1,
  down: () => 1,
  j: () => 1,
  pageup: (locksPerPage) => -locksPerPage,
  pagedown: (locksPerPage) => locksPerPage,
  home: () => -Infinity,
  end: () => Infinity,
};

function nextOrder(order: Order): Order {
  return ORDERS[(ORDERS.indexOf(order) + 1) % ORDERS.length] ?? "age";
}

function handleFilterKey(state: TopState, { name, text }: KeyPress): TopState {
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

function handleConfirmKey({ lockToRelease, ...state }: TopState, { name }: KeyPress): Step {
  const back = { ...state, lockToRelease: undefined, mode: "list" } as const;
  if (lockToRelease === undefined || name !== "y") return { state: { ...back, message: "left as it is" } };
  const message = `releasing ${printable(lockToRelease.key)} ...`;
  return { state: { ...back, message }, action: { kind: "release", lock: lockToRelease } };
}

/** The node table takes at most a third of the screen. */
function nodeRowCount(nodes: number, rows: number): number {
  return Math.min(nodes, Math.max(1, Math.floor(rows / 3)));
}

export function pageSize(state: TopState, rows: number): number {
  return Math.max(1, rows - nodeRowCount(state.view?.nodes.length ?? 0, rows) - 5);
}

export function frame(state: TopState, columns: number, rows: number, paint: Terminal["paint"]): string[] {
  const { view } = state;
  const lines =
    view === undefined
      ? ["asking the nodes ..."]
      : [headline(view, state, paint), ...renderBody(state, view, columns, rows, paint)];
  const foot = footer(state, columns, rows, paint);
  const body = Array.from({ length: Math.max(0, rows - foot.length) }, (_, index) => lines[index] ?? "");
  return [...body, ...foot].slice(-rows).map((line) => truncate(line, columns));
}

function renderBody(
  state: TopState,
  view: FleetView,
  columns: number,
  rows: number,
  paint: Terminal["paint"],
): readonly string[] {
  if (state.mode === "help") return HELP_LINES;
  const locks = shownLocks(state);
  if (state.mode === "lock") {
    const lock = locks.find((each) => lockId(each) === state.selected);
    return lock === undefined
      ? ["", view.isComplete ? "  it is free now" : "  its state is unknown"]
      : lockDetails(lock, columns, paint);
  }
  return [
    ...nodeTable(view.nodes, columns, rows, paint),
    paint.bad(describeSilence(view) ?? ""),
    ...lockTable(state, locks, columns, rows, paint),
  ];
}

function headline(view: FleetView, { filter }: TopState, { strong, bad }: Terminal["paint"]): string {
  const { nodes, atMs } = view;
  const voters = nodes.filter(({ votes }) => votes).length;
  const isQuorate = view.verdict.canLock;
  const parts = [
    strong("holdfast"),
    isQuorate
      ? `${voters} of ${nodes.length} nodes may vote`
      : bad(`NO QUORUM: ${voters} of ${nodes.length} nodes may vote`),
    ...describeCounts(view),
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
    { title: "node", minWidth: 12 },
    { title: "state" },
    { title: "answer" },
    { title: "clock" },
    { title: "", minWidth: 0 },
  ];
  // If not all nodes fit, unhealthy ones come first.
  const isHealthy = ({ votes }: NodeView) => votes === true;
  const count = nodeRowCount(nodes.length, rows);
  const shown =
    count === nodes.length
      ? nodes
      : [...nodes].sort((a, b) => Number(isHealthy(a)) - Number(isHealthy(b))).slice(0, count);
  const cells = shown.map((node) => [
    printable(node.shard === "" ? node.node : `${node.shard}/${node.node}`),
    node.state,
    node.latencyMs === undefined ? "-" : `${node.latencyMs.toFixed(1)} ms`,
    node.skewMs === undefined ? "-" : `${node.skewMs >= 0 ? "+" : ""}${node.skewMs.toFixed(1)} ms`,
    describeNode(node) || printable(node.warning ?? ""),
  ]);
  const [head = "", ...lines] = tableLines(titles, cells, columns, "  ");
  return [
    paint.dim(head),
    ...lines.map((line, index) => {
      const node = shown[index];
      return node === undefined || isHealthy(node) ? line : paint.bad(line);
    }),
  ];
}

/** Narrower terminals show the fence only in the detail view. */
const FENCE_COLUMN_MIN_WIDTH = 100;

function lockTable(
  state: TopState,
  locks: readonly SeenLock[],
  columns: number,
  rows: number,
  paint: Terminal["paint"],
): string[] {
  if (locks.length === 0) return [`  ${whyEmpty(state)}`];
  const hasFence = columns >= FENCE_COLUMN_MIN_WIDTH;
  const titles: Column[] = [
    { title: "key", minWidth: 12 },
    { title: "owner", minWidth: 10 },
    { title: "age" },
    { title: "left" },
    ...(hasFence ? [{ title: "fence" }] : []),
    { title: "waits" },
    { title: "", minWidth: 0 },
  ];
  const locksPerPage = pageSize(state, rows);
  const selected = selectedIndex(state, locks);
  const first = Math.max(0, Math.min(selected - Math.floor(locksPerPage / 2), locks.length - locksPerPage));
  const shown = locks.slice(first, first + locksPerPage);
  const cells = shown.map((lock) => {
    const [key = "", owner = "", age = "", left = "", fence = "", waits = ""] = lockCells(lock);
    return [key, owner, age, left, ...(hasFence ? [fence] : []), waits, anomaliesOf(lock)[0] ?? ""];
  });
  const [head = "", ...lines] = tableLines(titles, cells, columns, "  ");
  return [
    paint.dim(head),
    ...lines.map((line, index) => {
      const lock = shown[index];
      if (first + index === selected) return paint.chosen(padToWidth(`>${line.slice(1)}`, columns));
      return lock === undefined || lock.state === "held" ? line : paint.bad(line);
    }),
  ];
}

function whyEmpty({ view, filter }: TopState): string {
  if ((view?.silentShards?.size ?? 0) > 0) return "unknown: too few nodes answer";
  if (filter !== "") return "no key or owner matches; Esc shows all";
  return "no locks";
}

function lockDetails(lock: SeenLock, columns: number, paint: Terminal["paint"]): string[] {
  const { key, holder, fence, largestFence, ageMs, nodes, waiters, readers } = lock;
  const facts = [
    ["key", printable(key)],
    ...(readers.length > 0
      ? readers.map((reader) => ["reader", printable(reader)])
      : [["holder", printable(holder)]]),
    ["state", lock.state],
    ["age", ageMs === undefined ? "unknown" : formatDuration(ageMs)],
    ["left", describeRemaining(lock)],
    ["fence", fence === undefined ? "unknown: the holder's value has none" : String(fence)],
    ["largest seen", String(largestFence)],
  ];
  const cells = nodes.map((node) => [
    printable(node.node),
    node.answered ? printable(node.holder ?? "free") : "no answer",
    node.holder === undefined || !Number.isFinite(node.remainingMs) ? "" : formatDuration(node.remainingMs),
    node.fence === 0 ? "" : String(node.fence),
  ]);
  const titles = [
    { title: "node" },
    { title: "holder", minWidth: 12 },
    { title: "for" },
    { title: "largest fence" },
  ];
  const [head = "", ...table] = tableLines(titles, cells, columns, "  ");
  return [
    "",
    ...facts.map(([name = "", value = ""]) => `  ${padToWidth(name, 13)}${value}`),
    ...anomaliesOf(lock).map((text) => paint.bad(`  ${text}`)),
    "",
    paint.dim(head),
    ...table,
    "",
    paint.dim(
      `  ${waiters.length === 0 ? "no client waits" : `${waiters.length} waiting, the longest first`}`,
    ),
    ...waiters.map((each) => `  ${describeWaiter(each)}`),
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

/** Long texts wrap. On a short screen the last lines stay visible, since they name the keys to press or the outcome. */
function footer(state: TopState, columns: number, rows: number, paint: Terminal["paint"]): string[] {
  const { lockToRelease, filter, message, mode, order } = state;
  const strong = (text: string) => wrapText(text, columns).map((line) => paint.strong(line));
  if (mode === "filter") return strong(`/${filter}_   Enter keeps it, Esc shows all`);
  if (mode === "confirm" && lockToRelease !== undefined)
    return releasePrompt(lockToRelease, columns, rows).map((line) => paint.bad(line));
  if (message !== "") return strong(message);
  if (mode === "lock") return [paint.dim("Esc back  r release  q quit")];
  return [paint.dim(`up/down  s sort: ${order}  / filter  Enter inspect  r release  ? help  q quit`)];
}

/** Fits any screen: if one line is too short, "y or n" gets the last row, and the key and the holder share the others. */
function releasePrompt(lock: SeenLock, columns: number, rows: number): string[] {
  const parts = [`Release ${printable(lock.key)},`, `held by ${describeOwner(lock)}?`];
  const whole = [...parts, ANSWERS].join(" ");
  if (widthOf(whole) <= columns) return [whole];
  const maxLines = Math.max(1, Math.floor((rows - 1) / 2));
  const cut = (lines: readonly string[]): readonly string[] =>
    lines.length <= maxLines ? lines : [...lines.slice(0, maxLines - 1), lines.slice(maxLines - 1).join(" ")];
  return [...parts.flatMap((part) => cut(wrapText(part, columns))), ANSWERS];
}

const ANSWERS = "y or n";
