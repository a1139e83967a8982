/** The script of the page of `serve`. It lays out the texts of snapshot.ts, and updates the page under the user's hands. */

/** Changes only what differs, so that the scroll position, the focus, a selection and a click survive a poll. */
const PATCHING = `
function element(tag, attributes, ...children) {
  const made = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) if (value) made.setAttribute(name, value);
  made.append(...children.filter(Boolean));
  return made;
}

/** A live range. It is read once for each update, since each look at the selection forces a layout. */
let selectedRange;
function readSelection() {
  const selection = getSelection();
  selectedRange = selection.isCollapsed ? undefined : selection.getRangeAt(0);
}
const isSelected = (node) => selectedRange?.intersectsNode(node) === true;

/** Makes the node look like the wanted one, except for selected text. */
function patch(node, wanted) {
  if (node.isEqualNode(wanted)) return;
  if (node.nodeType === Node.TEXT_NODE) return void (isSelected(node) || (node.data = wanted.data));
  for (const name of node.getAttributeNames()) if (!wanted.hasAttribute(name)) node.removeAttribute(name);
  for (const { name, value } of wanted.attributes) if (node.getAttribute(name) !== value) node.setAttribute(name, value);
  patchChildren(node, [...wanted.childNodes]);
}

function patchChildren(parent, wanted) {
  const present = [...parent.childNodes];
  wanted.forEach((child, index) => {
    if (present[index]?.nodeName === child.nodeName) patch(present[index], child);
    else if (present[index]) present[index].replaceWith(child);
    else parent.append(child);
  });
  for (const surplus of present.slice(wanted.length)) if (!isSelected(surplus)) surplus.remove();
}

const setText = (node, text) => patchChildren(node, [new Text(text)]);

/**
 * Matches items by their data-id. An item that is pinned or selected is never moved, and keeps its rank while the others flow around it.
 * A selected one also stays when it is no longer wanted.
 */
function patchList(parent, wanted, isPinned = () => false) {
  const present = [...parent.children].filter((item) => item.dataset.id !== undefined);
  const unused = new Map(present.map((item) => [item.dataset.id, item]));
  const items = wanted.map((made) => {
    const item = unused.get(made.dataset.id);
    unused.delete(made.dataset.id);
    if (item) patch(item, made);
    return item ?? made;
  });
  for (const item of unused.values()) isSelected(item) ? item.classList.add("gone") : item.remove();
  const pinned = new Set(present.filter((item) => item.isConnected && (isSelected(item) || isPinned(item))));
  const ordered = items.filter((item) => !pinned.has(item));
  for (const item of pinned) ordered.splice(present.indexOf(item), 0, item);
  let next = null;
  for (const item of ordered.reverse()) {
    if (!pinned.has(item) && (!item.isConnected || item.nextSibling !== next)) parent.insertBefore(item, next);
    next = item;
  }
}
`;

const RENDERING = `
const $ = (id) => document.getElementById(id);
const open = new Set();
let fleet;
/** The filter and the order of the last rendering. */
let renderedQuery;

const cell = (text, className, name) => element("td", { class: className, "data-name": name }, text);

const nodeItem = ({ name, level, state, latency, clock, remark }) =>
  element("tbody", { "data-id": name }, element("tr", {},
    cell(name), cell(state, "short " + level), cell(latency, "short", "latency"), cell(clock, "short", "clock"), cell(remark, "wide " + level)));

function lockItem({ name, owner, age, left, fence, waiting, isOld, isUnknown, remark, details }) {
  const isOpen = open.has(name);
  const more = (remark || isOpen) && element("tr", {}, element("td", { colspan: 6, class: "wide" },
    element("div", { class: "bad" }, remark),
    isOpen && element("pre", {}, ...details.map((line) => line + "\\n"))));
  return element("tbody", { "data-id": name },
    element("tr", { class: isOld ? "old" : isUnknown && "unknown" },
      cell(element("button", { "aria-expanded": String(isOpen) }, name)),
      cell(owner, "", "owner"), cell(age, "short", "age"), cell(left, "short", "expires in"),
      cell(fence, "short wide", "fence"), cell(waiting, "short", "waiting")),
    more);
}

const LEVELS = { good: "good", warning: "fair", bad: "bad" };
const eventItem = ({ time, level, text }) =>
  element("li", { "data-id": time + text, class: level !== "good" && LEVELS[level] },
    element("time", {}, time.slice(0, 19).replace("T", " ") + " UTC "), text);

/** The verdict and the notice change even while they are selected. */
function showState(level, verdict, notice = "") {
  $("verdict").className = level;
  if ($("verdict").textContent !== verdict) $("verdict").textContent = verdict;
  if ($("trouble").textContent !== notice) $("trouble").textContent = notice;
  $("trouble").hidden = notice === "";
}

/** From a press until its click, or the end of its drag, nothing may move under the pointer. */
let isPressed = false;

function render() {
  if (!fleet || isPressed) return;
  const { page, verdict, events, freeKey, query } = fleet;
  readSelection();
  // A page that became shorter would scroll.
  document.body.style.minHeight = scrollY > 0 ? scrollY + innerHeight + "px" : "";
  setText($("summary"), page.summary);
  $("summary").className = verdict.canLock ? "" : "bad";
  patchList($("nodes"), page.nodes.map(nodeItem));
  patchList($("events"), events.nodes.map(eventItem));
  patchList($("holders"), events.locks.map(eventItem));
  setText($("none"), [freeKey, (page.locks.length > 0 || !freeKey) && page.extent].filter(Boolean).join(" "));
  $("none").hidden = $("none").textContent === "";
  const isInUse = (item) => open.has(item.dataset.id) || item.matches(":hover, :has(:focus-visible)");
  patchList($("locks"), page.locks.map(lockItem), query === renderedQuery ? isInUse : undefined);
  renderedQuery = query;
}

function endPress() {
  // The click follows in the same task.
  setTimeout(() => {
    isPressed = false;
    render();
  });
}
$("locks").onpointerdown = ({ button }) => void (isPressed = button === 0);
for (const type of ["pointerup", "pointercancel", "blur"]) addEventListener(type, endPress);
$("locks").onclick = ({ target }) => {
  const id = target.closest("button")?.closest("tbody").dataset.id;
  readSelection();
  if (id === undefined || isSelected(target)) return;
  if (!open.delete(id)) open.add(id);
  isPressed = false;
  render();
};
document.onselectionchange = () => void ($("selected").hidden = getSelection().isCollapsed);
`;

const POLLING = `
const RETRY_MS = 2000;
const NOT_READY_RETRY_MS = 200;
const TIMEOUT_MS = 10000;
let latestPoll = 0;
let timer;
/** Polls instead of streaming: browsers allow only six connections per host, across all tabs. */
async function poll() {
  clearTimeout(timer);
  // Discards responses to an earlier filter.
  const thisPoll = ++latestPoll;
  const pause = await fetchFleet(() => thisPoll === latestPoll).catch(() => (thisPoll === latestPoll ? showConnectionLost("holdfast serve does not answer.") : 0));
  if (thisPoll === latestPoll) timer = setTimeout(poll, pause);
}
/** Resolves to the pause before the next poll. */
async function fetchFleet(isLatest) {
  const query = new URLSearchParams();
  if ($("filter").value !== "") query.set("filter", $("filter").value);
  if ($("order").value !== "age") query.set("order", $("order").value);
  const address = String(query) === "" ? "events" : "events?" + query;
  const answer = await fetch(address, { headers: { accept: "application/json" }, signal: AbortSignal.timeout(TIMEOUT_MS) });
  if (answer.status === 204) return NOT_READY_RETRY_MS;
  // A new token invalidates the cookie, so a retry cannot succeed.
  if (answer.status === 401 && isLatest()) return showConnectionLost("holdfast serve has another token now: open the link with the new one (/?token=...).");
  if (!answer.ok) throw new Error(answer.statusText);
  const snapshot = await answer.json();
  if (!isLatest()) return 0;
  fleet = { ...snapshot, query: String(query) };
  document.body.className = "";
  showState(LEVELS[fleet.verdict.level], fleet.verdict.text, fleet.page.silence);
  render();
  return fleet.everyMs;
}
function showConnectionLost(why) {
  document.body.className = "lost";
  showState("fair", "Connection lost", why + " Last update: " + (fleet ? fleet.time.slice(11, 19) + " UTC" : "none") + ". Retrying …");
  return RETRY_MS;
}
$("filter").oninput = poll;
$("order").onchange = poll;
// Browsers throttle the timers of hidden tabs.
document.onvisibilitychange = () => document.hidden || poll();
poll();
`;

export const SCRIPT: string = `"use strict";${PATCHING}${RENDERING}${POLLING}`;
