/** The self-contained page of `serve`. Data from the nodes is inserted as text, never as markup. */

/** The content security policy allows only the style and the script with this nonce. */
export function renderPage(nonce: string): string {
  return `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>holdfast</title>
<link rel="icon" href="data:,">
<style nonce="${nonce}">${STYLE}</style>
</head>
<body>
<header>
<h1 id="verdict" role="status">Asking the nodes …</h1>
<p id="summary"></p>
</header>
<p id="trouble" hidden></p>
<main>
<h2>Nodes</h2>
<table id="nodes"><thead><tr><th>node<th class="w8">state<th class="w6">latency<th class="w6">clock<th class="half">remark</tr></thead><tbody></tbody></table>
<h2>Recent events</h2>
<ol id="events" class="events" tabindex="0"></ol>
<h2>Locks</h2>
<p class="tools">
<label>filter <input id="filter" type="search" placeholder="key or owner" autocomplete="off" spellcheck="false"></label>
<label>sort by <select id="order"><option value="age">age<option value="left">expires in<option value="key">key<option value="owner">owner<option value="waiting">waiting</select></label>
</p>
<table id="locks"><thead><tr><th>key<th class="quarter">owner<th class="w6">age<th class="w6">expires in<th class="w11">fence<th class="w5">waiting</tr></thead><tbody></tbody></table>
<p id="none" hidden></p>
<h2>Recent holders</h2>
<ol id="holders" class="events" tabindex="0"></ol>
</main>
<script nonce="${nonce}">${SCRIPT}</script>
</body>
</html>
`;
}

const STYLE = `
:root { --ink: #1a1d21; --paper: #ffffff; --soft: #5b636e; --line: #d9dde3; --good: #12703a; --fair: #8a5200; --bad: #b3261e; --tint: #f4f6f8; }
@media (prefers-color-scheme: dark) {
  :root { --ink: #e6e8eb; --paper: #14171a; --soft: #9aa3ae; --line: #31373e; --good: #6fcf97; --fair: #ffc04d; --bad: #ff8a80; --tint: #1c2126; }
}
* { box-sizing: border-box; }
body { margin: 0 auto; max-width: 76rem; padding: 1rem; color: var(--ink); background: var(--paper); font: 15px/1.45 system-ui, sans-serif; }
h1 { font-size: clamp(1.4rem, 4vw, 2.1rem); line-height: 1.2; margin: 0 0 .3rem; }
h2 { font-size: 1rem; margin: 1.4rem 0 .3rem; }
#summary { margin: 0; }
#trouble { margin: .6rem 0 0; padding: .5rem .7rem; border-left: 4px solid var(--bad); background: var(--tint); }
.tools { display: flex; flex-wrap: wrap; gap: .4rem 1.2rem; margin: .3rem 0 .6rem; color: var(--soft); }
input, select { font: inherit; color: var(--ink); background: var(--paper); border: 1px solid var(--line); border-radius: 4px; padding: .2rem .4rem; max-width: 100%; }
table { border-collapse: collapse; width: 100%; table-layout: fixed; font-variant-numeric: tabular-nums; }
.half { width: 45%; } .quarter { width: 24%; } .w5 { width: 5rem; } .w6 { width: 6rem; } .w8 { width: 8rem; } .w11 { width: 11rem; }
th { text-align: left; font-weight: 500; color: var(--soft); }
th, td { padding: .25rem .8rem .25rem 0; border-bottom: 1px solid var(--line); vertical-align: top; overflow-wrap: anywhere; }
td.short { white-space: nowrap; }
tr.open td { border-bottom: 0; }
button { font: inherit; color: inherit; background: none; border: 0; padding: 0; text-align: left; cursor: pointer; overflow-wrap: anywhere; text-decoration: underline dotted var(--soft); text-underline-offset: 3px; }
button[aria-expanded="false"] { display: -webkit-box; -webkit-box-orient: vertical; -webkit-line-clamp: 3; overflow: hidden; }
.good { color: var(--good); }
.fair { color: var(--fair); }
.bad { color: var(--bad); }
.soft { color: var(--soft); }
.events { list-style: none; margin: 0; padding: 0; max-height: 11rem; overflow-y: auto; overflow-wrap: anywhere; font-variant-numeric: tabular-nums; }
.events time { color: var(--soft); margin-right: .5rem; }
.events:empty::before { content: "None since holdfast serve started."; color: var(--soft); }
pre { margin: 0 0 .4rem; padding: .5rem .7rem; background: var(--tint); white-space: pre-wrap; overflow-wrap: anywhere; font: 13px/1.4 ui-monospace, monospace; }
@media (max-width: 40rem) {
  thead { display: none; }
  table, tbody { display: block; }
  tr { display: grid; grid-template-columns: repeat(2, minmax(0, 1fr)); border-bottom: 1px solid var(--line); padding: .35rem 0; }
  td { border: 0; padding: 0 .5rem 0 0; }
  td:first-child, td.wide { grid-column: 1 / -1; }
  td:empty { display: none; }
  td[data-name]::before { content: attr(data-name) " "; color: var(--soft); }
}
`;

const SCRIPT = `
"use strict";
const $ = (id) => document.getElementById(id);
const open = new Set();
let fleet;

const formatDuration = (ms) =>
  ms === null ? "no end" : ms < 1000 ? Math.round(ms) + " ms" : ms < 60000 ? (ms / 1000).toFixed(1) + " s"
  : ms < 3600000 ? (ms / 60000).toFixed(1) + " min" : (ms / 3600000).toFixed(1) + " h";
const plural = (count, word) => count + " " + word + (count === 1 ? "" : "s");
const inShard = (shard, name) => (shard === null ? name : shard + "/" + name);

function cell(text, className, name) {
  const td = document.createElement("td");
  td.textContent = text;
  if (className) td.className = className;
  if (name) td.dataset.name = name;
  return td;
}
function row(...cells) {
  const tr = document.createElement("tr");
  tr.append(...cells);
  return tr;
}

function nodeRow(node) {
  // "fair": the node will vote once it is admitted.
  const level = node.votes ? "good" : node.answered && ["quarantined", "unadmitted", "connecting"].includes(node.state) ? "fair" : "bad";
  const clock = node.skewMs === null ? "" : (node.skewMs >= 0 ? "+" : "") + node.skewMs.toFixed(1) + " ms";
  return row(
    cell(inShard(node.shard, node.node)),
    cell(node.state, "short " + level),
    cell(node.latencyMs === null ? "" : node.latencyMs.toFixed(1) + " ms", "short", "latency"),
    cell(clock, "short", "clock"),
    cell(node.votes ? "" : (node.trouble ?? node.detail), "wide " + level),
  );
}

const lockId = (lock) => JSON.stringify([lock.shard, lock.key]);
const describeOwner = (lock) => (lock.owner ?? lock.holder) + (lock.note ? " (" + lock.note + ")" : "");
const STATE_TEXTS = {
  minority: "not held: fewer nodes than a quorum have it, and it expires there",
  unknown: "held or free: it depends on nodes that did not answer or lost their data",
};

function lockRows(lock) {
  const id = lockId(lock);
  const key = document.createElement("button");
  key.textContent = inShard(lock.shard, lock.key);
  key.setAttribute("aria-expanded", String(open.has(id)));
  key.onclick = () => {
    if (!open.delete(id)) open.add(id);
    render();
  };
  const first = cell("");
  first.append(key);
  const line = row(
    first,
    cell(describeOwner(lock), lock.state === "held" ? "" : "bad", "owner"),
    cell(lock.ageMs === null ? "?" : formatDuration(lock.ageMs), "short", "age"),
    cell(formatDuration(lock.remainingMs), "short", "expires in"),
    cell(lock.fence === null ? "" : String(lock.fence), "short wide", "fence"),
    cell(lock.waiting === 0 ? "" : String(lock.waiting), "short", "waiting"),
  );
  const dissent = lock.nodes.filter((node) => node.answered && !node.mayHaveForgotten && node.holder !== lock.holder);
  if (lock.state === "held" && dissent.length === 0 && !open.has(id)) return [line];
  line.className = "open";
  const more = document.createElement("td");
  more.colSpan = 6;
  more.className = "wide";
  const remarks = [STATE_TEXTS[lock.state], ...dissent.map((node) => node.node + " says " + (node.holder ?? "free"))];
  const bad = document.createElement("div");
  bad.className = "bad";
  bad.textContent = remarks.filter(Boolean).join("; ");
  more.append(bad);
  if (open.has(id)) {
    const pre = document.createElement("pre");
    pre.textContent = details(lock);
    more.append(pre);
  }
  return [line, row(more)];
}

function details(lock) {
  return [
    "holder " + lock.holder,
    ...lock.nodes.map((node) =>
      node.node + "  " + (!node.answered ? "no answer" : node.holder === null ? (node.mayHaveForgotten ? "does not vote yet" : "free") : node.holder + " for " + formatDuration(node.remainingMs)) +
      (node.fence === 0 ? "" : ", fence " + node.fence)),
    ...lock.waiters.map((each) => "waits " + (each.owner ?? each.waiter) + " for " + formatDuration(each.waitedMs)),
  ].join("\\n");
}

function eventItem({ time, level, text }) {
  const when = document.createElement("time");
  when.textContent = time.slice(0, 19).replace("T", " ") + " UTC ";
  const item = document.createElement("li");
  item.className = { good: "", warning: "fair", bad: "bad" }[level];
  item.append(when, text);
  return item;
}

function render() {
  if (!fleet) return;
  const voters = fleet.nodes.filter((node) => node.votes).length;
  $("verdict").textContent = fleet.verdict.text;
  $("verdict").className = { good: "good", warning: "fair", bad: "bad" }[fleet.verdict.level];
  $("summary").textContent = (fleet.verdict.canLock ? "" : "NO QUORUM: ") + voters + " of " + plural(fleet.nodes.length, "node") + " may vote, " +
    plural(fleet.lockCount, "lock") + (fleet.complete ? "" : " or more") + ", " + fleet.waiting + " waiting, " + fleet.time.slice(11, 19) + " UTC";
  $("summary").className = fleet.verdict.canLock ? "" : "bad";
  $("nodes").tBodies[0].replaceChildren(...fleet.nodes.map(nodeRow));
  $("events").replaceChildren(...fleet.events.nodes.map(eventItem));
  $("holders").replaceChildren(...fleet.events.locks.map(eventItem));
  const focused = document.activeElement?.closest?.("#locks button")?.textContent;
  $("locks").tBodies[0].replaceChildren(...fleet.locks.flatMap(lockRows));
  if (focused !== undefined)
    [...document.querySelectorAll("#locks button")].find((each) => each.textContent === focused)?.focus();
  const { length } = fleet.locks;
  $("none").hidden = length > 0 && length === fleet.matchCount;
  $("none").textContent = length > 0 ? "The first " + length + " of " + fleet.matchCount + ". The filter searches all locks."
    : fleet.searching ? "No such lock yet: the scan has not ended." : "No such lock.";
}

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
  fleet = snapshot;
  $("trouble").hidden = true;
  render();
  return fleet.everyMs;
}
function showConnectionLost(why) {
  $("verdict").textContent = "Connection lost";
  $("verdict").className = "fair";
  $("trouble").hidden = false;
  $("trouble").textContent = why + " Last update: " + (fleet ? fleet.time.slice(11, 19) + " UTC" : "none") + ". Retrying …";
  return RETRY_MS;
}
$("filter").oninput = poll;
$("order").onchange = poll;
// Browsers throttle the timers of hidden tabs.
document.onvisibilitychange = () => document.hidden || poll();
poll();
`;
