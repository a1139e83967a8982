/** The style sheet of the page of `serve`. */
export const STYLE = `
:root { --ink: #1a1d21; --paper: #ffffff; --soft: #5b636e; --line: #d9dde3; --good: #12703a; --fair: #8a5200; --bad: #b3261e; --tint: #f4f6f8; }
@media (prefers-color-scheme: dark) {
  :root { --ink: #e6e8eb; --paper: #14171a; --soft: #9aa3ae; --line: #31373e; --good: #6fcf97; --fair: #ffc04d; --bad: #ff8a80; --tint: #1c2126; }
}
* { box-sizing: border-box; }
body { margin: 0 auto; max-width: 76rem; padding: 1rem 1rem 7rem; overflow-anchor: none; color: var(--ink); background: var(--paper); font: 15px/1.45 system-ui, sans-serif; }
h1 { font-size: clamp(1.4rem, 4vw, 2.1rem); line-height: 1.2; margin: 0 0 .3rem; }
h2 { font-size: 1rem; margin: 1.4rem 0 .3rem; }
#summary { margin: 0; }
#notices { position: fixed; inset: auto 0 0; text-align: center; }
#notices p { margin: 0; padding: .5rem 1rem; }
#trouble { color: var(--paper); background: var(--bad); font-weight: 600; }
#selected { color: var(--soft); background: var(--tint); pointer-events: none; user-select: none; }
#none { margin: 0 0 .4rem; overflow-wrap: anywhere; }
.recent { display: grid; grid-template-columns: repeat(auto-fit, minmax(min(100%, 24rem), 1fr)); column-gap: 1.5rem; }
.old td, .gone td, .lost #locks td { color: var(--soft); font-style: italic; }
.old td:first-child::after, .unknown td:first-child::after, .gone tr:first-child td:first-child::after { color: var(--bad); font-style: normal; margin-left: .4rem; white-space: nowrap; }
tr.unknown td:first-child::after { content: "unknown"; }
tr.old td:first-child::after { content: "old"; }
.gone tr:first-child td:first-child::after { content: "no longer listed"; }
.tools { display: flex; flex-wrap: wrap; gap: .4rem 1.2rem; margin: .3rem 0 .6rem; color: var(--soft); }
input, select { font: inherit; color: var(--ink); background: var(--paper); border: 1px solid var(--line); border-radius: 4px; padding: .2rem .4rem; max-width: 100%; }
table { border-collapse: collapse; width: 100%; table-layout: fixed; font-variant-numeric: tabular-nums; }
.half { width: 45%; } .quarter { width: 24%; } .w5 { width: 5rem; } .w6 { width: 6rem; } .w8 { width: 8rem; } .w11 { width: 11rem; }
th { text-align: left; font-weight: 500; color: var(--soft); }
th, td { padding: .25rem .8rem .25rem 0; border-bottom: 1px solid var(--line); vertical-align: top; overflow-wrap: anywhere; }
td.short { white-space: nowrap; }
tr:not(:last-child) td { border-bottom: 0; }
button { font: inherit; color: inherit; background: none; border: 0; padding: 0; text-align: left; cursor: pointer; user-select: text; overflow-wrap: anywhere; text-decoration: underline dotted var(--soft); text-underline-offset: 3px; }
button[aria-expanded="false"] { display: -webkit-inline-box; vertical-align: top; -webkit-box-orient: vertical; -webkit-line-clamp: 3; overflow: hidden; }
.good { color: var(--good); }
.fair { color: var(--fair); }
.bad { color: var(--bad); }
.soft { color: var(--soft); }
.events { list-style: none; margin: 0; padding: 0; height: 8.7rem; overflow-y: auto; overflow-wrap: anywhere; font-variant-numeric: tabular-nums; }
.events time { color: var(--soft); margin-right: .5rem; }
.events:empty::before { content: "None since holdfast serve started."; color: var(--soft); }
pre { margin: 0 0 .4rem; padding: .5rem .7rem; background: var(--tint); white-space: pre-wrap; overflow-wrap: anywhere; font: 13px/1.4 ui-monospace, monospace; }
@media (max-width: 40rem) {
  thead { display: none; }
  table, tbody { display: block; }
  tbody { border-bottom: 1px solid var(--line); padding: .35rem 0; }
  tr { display: grid; grid-template-columns: repeat(2, minmax(0, 1fr)); }
  td { border: 0; padding: 0 .5rem 0 0; }
  td:first-child, td.wide { grid-column: 1 / -1; }
  td:empty { display: none; }
  td[data-name]::before { content: attr(data-name) " "; color: var(--soft); }
}
`;
