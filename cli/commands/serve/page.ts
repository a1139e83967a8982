/** The self-contained page of `serve`. Data from the nodes is inserted as text, never as markup. */
import { TOKEN_NEEDED } from "./gate.ts";
import { SCRIPT } from "./page-script.ts";
import { STYLE } from "./page-style.ts";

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
<div id="notices">
<p id="selected" hidden>Selected text is not updated.</p>
<p id="trouble" role="alert" hidden></p>
</div>
<main>
<h2>Nodes</h2>
<table id="nodes"><thead><tr><th>node<th class="w8">state<th class="w6">latency<th class="w6">clock<th class="half">remark</tr></thead></table>
<div class="recent">
<section><h2>Recent events</h2><ol id="events" class="events" tabindex="0"></ol></section>
<section><h2>Recent holders</h2><ol id="holders" class="events" tabindex="0"></ol></section>
</div>
<h2>Locks</h2>
<p class="tools">
<label>filter <input id="filter" type="search" placeholder="key, owner or note" autocomplete="off" spellcheck="false"></label>
<label>sort by <select id="order"><option value="age">age<option value="left">expires in<option value="key">key<option value="owner">owner<option value="waiting">waiting</select></label>
</p>
<p id="none" hidden></p>
<table id="locks"><thead><tr><th>key<th class="quarter">owner<th class="w6">age<th class="w6">expires in<th class="w11">fence<th class="w5">waiting</tr></thead></table>
</main>
<script nonce="${nonce}">${SCRIPT}</script>
</body>
</html>
`;
}

/** A browser keeps all that follows a `#` to itself, so this page repeats the link with a token's `#` encoded. */
export function renderTokenPage(nonce: string): string {
  return `<!doctype html>
<meta charset="utf-8">
<title>holdfast</title>
<link rel="icon" href="data:,">
<p>${TOKEN_NEEDED}</p>
<script nonce="${nonce}">if (/[?&]token=.*#/.test(location.href)) location.replace(location.href.replaceAll("#", "%23"));</script>
`;
}
