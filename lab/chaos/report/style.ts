/** The style of a report. Colours are distinguishable with colour blindness, and never carry a meaning alone. */

const CONDITIONS = [
  "down",
  "hung",
  "empty",
  "quarantined",
  "cut-off",
  "slow",
  "clock-off",
  "demoted",
  "full",
  "locked",
];

export const COLOURS: string = `
:root {
  color-scheme: light dark;
  --paper: #fff; --ink: #1c2128; --soft: #6a737d; --line: #e3e6ea; --stripe: #f7f8fa; --code: #f1f3f5; --shade: #0003;
  --hold: #0f6fb5; --valid: #0f6fb5; --bad: #c62828; --good: #1b7a43; --away: #8a6d3b; --flag: #5b6470;
  --down: #40464e; --hung: #8c5a00; --empty: #8a3ea8; --quarantined: #a8620f; --cut-off: #b3365b; --slow: #b08a00;
  --clock-off: #00796b; --demoted: #4d6b00; --full: #5d4037; --locked: #37474f;
}
@media (prefers-color-scheme: dark) {
  :root {
    --paper: #14171b; --ink: #e6e9ed; --soft: #98a1ab; --line: #2b3037; --stripe: #191d22; --code: #22272e; --shade: #fff4;
    --hold: #58b0f0; --valid: #58b0f0; --bad: #ff7b72; --good: #5ecb89; --away: #d9b46c; --flag: #aab4bf;
    --down: #9aa3ad; --hung: #e0a53f; --empty: #cf94e6; --quarantined: #efa75a; --cut-off: #f28bab; --slow: #e3c34b;
    --clock-off: #5cc9bb; --demoted: #a9c95a; --full: #bc9a8c; --locked: #9fb3bd;
  }
}
`;

export const CALLS_STYLE: string = `
.calls, .calls svg { overflow: visible; } .calls path { vector-effect: non-scaling-stroke; }
.calls text { font: 11px system-ui, sans-serif; fill: var(--soft); } .calls .y { font-size: 9px; text-anchor: end; } .calls .tick { text-anchor: middle; }
.calls .lock { fill: var(--ink); font-size: 12px; font-weight: 600; } .calls .fault { fill: var(--ink); }
.calls .panel { fill: var(--stripe); stroke: var(--line); } .calls .level { stroke: var(--line); }
.calls .outage { fill: var(--flag); opacity: 0.2; } .calls .moment { stroke: var(--ink); stroke-dasharray: 2 2; }
.calls .call { stroke: var(--hold); stroke-width: 2; stroke-linecap: round; } .calls .waiting { fill: var(--hold); opacity: 0.3; }
.calls .two { fill: var(--bad); fill-opacity: 0.6; stroke: var(--bad); stroke-width: 2.5; }
.calls .failure { stroke: var(--bad); stroke-width: 2; } .calls .lost { fill: var(--quarantined); stroke: var(--paper); }
`;

export const STYLE: string = `${COLOURS}${CALLS_STYLE}
svg.calls { margin: 0.6rem 0 0.8rem 28px; width: calc(100% - 28px); } h1.answer { font-size: 1.3rem; line-height: 1.3; margin-top: -0.8rem; }
.conclusion { max-width: 62rem; } header table { margin-bottom: 1rem; } .compared th[scope="row"], table:has(.compared) thead th:first-child { min-width: 11rem; }
.cost { display: block; } td:has(.cost) { width: 14%; } a:has(.cost):not(:hover) { text-decoration-color: var(--line); }
.on-demand > .scenario:not(:target) { display: none; }
* { box-sizing: border-box; }
body { margin: 0 auto; padding: 2.5rem 1.5rem 4rem; max-width: 76rem; background: var(--paper); color: var(--ink);
  font: 15px/1.55 system-ui, -apple-system, "Segoe UI", Roboto, "Helvetica Neue", Arial, sans-serif; font-variant-numeric: tabular-nums; }
h1 { margin: 0 0 0.3rem; font-size: 1.7rem; letter-spacing: -0.01em; }
h2 { margin: 3rem 0 0.3rem; font-size: 1.15rem; }
.verdict { font-size: 1.3rem; line-height: 1.3; color: var(--good); font-weight: 600; }
header, h2, th[scope="row"] { overflow-wrap: anywhere; } .compared td { white-space: normal; }
svg .majority { fill: var(--good); } svg .minority { fill: none; stroke: var(--quarantined); }
.verdict.failed { color: var(--bad); } .reasons { margin: 0 0 0.8rem; padding-left: 1.2rem; max-width: 62rem; }
dl { display: flex; flex-wrap: wrap; gap: 0.3rem 2rem; margin: 0 0 0.8rem; }
dt { display: inline; color: var(--soft); margin-right: 0.5em; } dd { display: inline; margin: 0; }
code { background: var(--code); padding: 0.15em 0.45em; border-radius: 4px; font-size: 0.88em; overflow-wrap: anywhere; }
p { margin: 0.3rem 0 0.8rem; } .title { color: var(--soft); }
.scroll { overflow-x: auto; background: linear-gradient(to right, var(--paper) 30%, transparent) left / 3rem 100%, linear-gradient(to left, var(--paper) 30%, transparent) right / 3rem 100%,
  linear-gradient(to right, var(--shade), transparent) left / 1rem 100%, linear-gradient(to left, var(--shade), transparent) right / 1rem 100%;
  background-repeat: no-repeat; background-attachment: local, local, scroll, scroll; }
.charts { display: grid; grid-template-columns: repeat(auto-fit, minmax(min(100%, 20rem), 1fr)); gap: 0 2.5rem; align-items: start; }
.chart { margin: 1.2rem 0 0.6rem; } figcaption strong { display: block; } figcaption span { color: var(--soft); font-size: 0.87rem; }
.bars { max-width: 44rem; list-style: none; margin: 0.5rem 0 0; padding: 0 !important; font-size: 0.87rem; color: var(--ink); }
.bars li { display: grid; grid-template-columns: 1fr auto; column-gap: 1rem; padding: 0.2rem 0; line-height: 1.4; }
.bars .name { overflow-wrap: anywhere; } .bars .value { text-align: right; } .bars small { color: var(--soft); margin-right: 0.6em; }
.bars .bar { grid-column: 1 / -1; height: 7px; min-width: 2px; border-radius: 2px; background: var(--soft); }
.bars .unavailable .bar { background: var(--quarantined); } .bars .latency .bar { background: var(--hold); }
.bars .margin .bar { background: var(--good); } .bars .late .bar { background: var(--bad); } .bars .late .value { color: var(--bad); font-weight: 600; }
table { border-collapse: collapse; width: 100%; font-size: 0.87rem; }
th, td { padding: 0.42rem 0.6rem; text-align: right; border-bottom: 1px solid var(--line); vertical-align: top; white-space: nowrap; }
thead th { color: var(--soft); font-weight: 500; white-space: normal; vertical-align: bottom; }
th[scope="row"], thead th:first-child { text-align: left; font-weight: 500; white-space: normal; min-width: 17rem; }
th small { display: block; color: var(--soft); font-weight: 400; font-size: 0.8rem; line-height: 1.35; }
td.mark, td.reason { text-align: left; } td.reason { color: var(--soft); white-space: normal; }
a { color: inherit; text-decoration-color: var(--soft); text-underline-offset: 0.2em; }
tr.passed .mark, .scenario.passed .mark { color: var(--good); }
tr.failed .mark, .scenario.failed .mark { color: var(--bad); font-weight: 700; text-transform: uppercase; }
tr.not-run .mark, tr.not-judged .mark, .scenario.not-judged .mark { color: var(--soft); }
h2 .mark { font-size: 0.8rem; font-weight: 500; margin-left: 0.4em; }
.scenario { border-top: 1px solid var(--line); margin-top: 2rem; } .scenario h2 { margin-top: 1.2rem; }
.wrong { margin: 0.4rem 0 0.8rem; padding-left: 1.2rem; color: var(--bad); overflow-wrap: anywhere; }
details { margin-top: 0.4rem; color: var(--soft); font-size: 0.9rem; } summary { cursor: pointer; }
details ul, details ol { margin: 0.4rem 0; padding-left: 1.6rem; } .faults { columns: 22rem; column-gap: 3rem; margin: 0.6rem 0; font-size: 0.87rem; } .at { color: var(--soft); }
.warning { color: var(--quarantined); overflow-wrap: anywhere; }
.output { display: grid; grid-template-columns: repeat(auto-fit, minmax(min(100%, 22rem), 1fr)); gap: 0.8rem; margin-top: 0.5rem; }
.output figure { margin: 0; min-width: 0; } .output figcaption { color: var(--ink); font-weight: 600; }
.output pre { margin: 0.2rem 0 0; padding: 0.5rem; max-height: 22rem; overflow: auto; background: var(--code); color: var(--ink); border-radius: 4px;
  font-size: 0.78rem; line-height: 1.45; white-space: pre-wrap; overflow-wrap: anywhere; }
.output .fault { background: var(--flag); color: var(--paper); font-weight: 600; position: sticky; top: -0.5rem; } .output .fault .at { color: inherit; } .output .gap { color: var(--soft); font-style: italic; }
ul.legend { list-style: none; padding: 0; margin: 0.8rem 0; color: var(--soft); display: grid; grid-template-columns: repeat(auto-fill, minmax(19rem, 1fr)); gap: 0.35rem 1.5rem; font-size: 0.87rem; }
.legend li { display: flex; gap: 0.7rem; align-items: center; } .legend li svg { flex: none; } .defs { position: absolute; }
svg { display: block; } svg.timeline { margin: 0 6px 0 60px; width: calc(100% - 66px); overflow: visible; } svg svg { overflow: visible; } svg.plots { width: 100%; min-width: 70rem; }
svg text { font: 11px system-ui, sans-serif; fill: var(--soft); font-variant-numeric: tabular-nums; }
svg .lane, svg .name { text-anchor: end; fill: var(--ink); font-size: 11px; } svg .title { fill: var(--ink); font-size: 11px; font-weight: 600; }
svg .tick { text-anchor: middle; } svg .grid { stroke: var(--line); } svg .stripe { fill: var(--ink); opacity: 0.03; }
svg .base { stroke: var(--line); } svg .up { stroke: var(--good); stroke-width: 2; opacity: 0.55; }
svg .hold { fill: var(--hold); } svg .valid { fill: var(--valid); fill-opacity: 0.13; stroke: var(--valid); stroke-opacity: 0.65; stroke-width: 0.8; }
svg .wait { stroke: var(--hold); stroke-width: 2.2; opacity: 0.4; } svg .wait.refused { stroke: var(--soft); stroke-dasharray: 2 2; opacity: 0.75; }
svg .late-work { fill: var(--quarantined); }
svg .check line { stroke: var(--bad); stroke-width: 3; } svg .check text { fill: var(--bad); font-weight: 700; paint-order: stroke; stroke: var(--paper); stroke-width: 3px; }
svg .overlap { fill: var(--bad); fill-opacity: 0.28; stroke: var(--bad); }
svg .loss path { fill: var(--quarantined); } svg .margin text { fill: var(--ink); font-size: 10px; paint-order: stroke; stroke: var(--paper); stroke-width: 2.5px; }
svg .loss.late path { fill: var(--bad); }
svg .write { stroke: var(--good); stroke-width: 1; fill: none; } svg .write.refused { stroke: var(--bad); stroke-width: 1.7; }
svg .away { fill: url(#hatch-away); stroke: var(--away); stroke-opacity: 0.5; } svg .hatch-away { stroke: var(--away); stroke-width: 1; opacity: 0.8; }
svg .condition { text-anchor: middle; fill: var(--ink); font-size: 10.5px; paint-order: stroke; stroke: var(--paper); stroke-width: 3px; }
svg .flag rect { fill: var(--flag); } svg .flag text { fill: var(--paper); font-size: 10px; font-weight: 600; text-anchor: middle; }
svg rect.cut { fill: var(--stripe); stroke: var(--line); } svg text.cut { text-anchor: middle; dominant-baseline: central; }
svg .flagline { stroke: var(--flag); stroke-width: 0.7; opacity: 0.55; }
svg .healed line { stroke: var(--good); stroke-width: 1.2; stroke-dasharray: 5 3; } svg .healed text { fill: var(--good); paint-order: stroke; stroke: var(--paper); stroke-width: 3px; }
${CONDITIONS.map(conditionStyle).join("\n")}
@media (max-width: 50rem) {
  svg .roomy { display: none; }
  body { padding: 1.5rem 1rem 3rem; } h1 { font-size: 1.3rem; line-height: 1.3; }
  .figures thead:not(:has(small)) { display: none; }
  .figures thead:has(small) { display: block; } .figures thead th { display: block; text-align: left; } .figures thead th:first-child { display: none; }
  .figures thead small { display: inline; margin-left: 0.6em; }
  .figures, .figures tbody, .figures tr, .figures th { display: block; }
  .figures tr { padding: 0.6rem 0; border-bottom: 1px solid var(--line); }
  .figures th, .figures td { padding: 0; border: 0; min-width: 0; }
  .figures td { display: inline-block; margin-right: 1.1em; text-align: left; white-space: normal; }
  .figures td[data-name]::before { content: attr(data-name) " "; color: var(--soft); }
  .figures td:has(.cost) { display: grid; grid-template-columns: 7rem 1fr; width: auto; }
  .figures td.nothing { display: none; }
}
@media print { body { max-width: none; padding: 0; } .scenario { break-inside: avoid; } }
`;

function conditionStyle(name: string): string {
  return `svg .is-${name} { fill: url(#hatch-${name}); stroke: var(--${name}); } svg .hatch-${name} { stroke: var(--${name}); stroke-width: 1.1; fill: none; }`;
}
