/** Locates a JSON syntax error. The messages of `JSON.parse` quote the surrounding text, which may be a password. */

/** White space, then punctuation, a string or a literal. */
const TOKEN =
  // oxlint-disable-next-line no-control-regex -- JSON forbids them in a text.
  /[ \t\n\r]*(?:([{}[\]:,]|"(?:[^"\\\u0000-\u001f]|\\(?:["\\/bfnrt]|u[0-9a-fA-F]{4}))*")|(?:-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?|true|false|null)(?![\w.]))/y;

/** What must come next. After an entry, the state is the enclosing bracket. */
type State = "value" | "first value" | "name" | "first name" | "colon" | "{" | "[" | "end";

const WANTED: Readonly<Record<State, string>> = {
  value: "a value",
  "first value": "a value or ]",
  name: "a name in double quotes",
  "first name": "a name in double quotes or }",
  colon: "a colon",
  "{": "a comma, or the end of the list or object",
  "[": "a comma, or the end of the list or object",
  end: "nothing more",
};

const AFTER_VALUE = { "{": "first name", "[": "first value", '"': "done", "0": "done" } as const;
/** The transitions by token. `0` stands for any literal, and `done` ends a value. */
const AFTER: Readonly<Record<State, Readonly<Partial<Record<string, State | "done">>>>> = {
  value: AFTER_VALUE,
  "first value": { ...AFTER_VALUE, "]": "done" },
  name: { '"': "colon" },
  "first name": { '"': "colon", "}": "done" },
  colon: { ":": "value" },
  "{": { ",": "name", "}": "done" },
  "[": { ",": "value", "]": "done" },
  end: {},
};

/** Returns "line 3, column 14: …". */
export function faultInJson(text: string): string {
  const open: ("{" | "[")[] = [];
  let state: State = "value";
  let at = 0;
  for (;;) {
    TOKEN.lastIndex = at;
    const [token, mark = "0"] = TOKEN.exec(text) ?? [];
    if (token === undefined) return faultAt(text, at, state) + hintAt(text, at, state);
    const kind = mark.charAt(0);
    const next: State | "done" | undefined = AFTER[state][kind];
    if (next === undefined) return faultAt(text, at, state);
    if (kind === "{" || kind === "[") open.push(kind);
    if (kind === "}" || kind === "]") open.pop();
    state = next === "done" ? (open.at(-1) ?? "end") : next;
    at += token.length;
  }
}

function faultAt(text: string, at: number, state: State): string {
  const start = at + (/^[ \t\n\r]*/.exec(text.slice(at))?.[0].length ?? 0);
  const lines = text.slice(0, start).split("\n");
  return `line ${lines.length}, column ${(lines.at(-1) ?? "").length + 1}: ${WANTED[state]} is expected`;
}

/** No token matches: the file is truncated or a string is malformed. */
function hintAt(text: string, at: number, state: State): string {
  const rest = text.slice(at).trimStart();
  if (rest === "") return ", and the file ends";
  return rest.startsWith('"') || state === "{" || state === "["
    ? '; in a string, escape " as \\" and \\ as \\\\'
    : "";
}
