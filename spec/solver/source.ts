/** Finds a function or constant by its name among the kernel's files and those that it trusts, and makes changed copies of them. */
import { readFileSync } from "node:fs";
import { posix } from "node:path";
import { fileURLToPath } from "node:url";

import { kernelFiles, trustedFiles } from "../../scripts/kernel.mjs";
import { type Context, IT, match, type Match } from "./pattern.ts";
import { readLua } from "./read-lua.ts";
import { readTypeScript } from "./read-typescript.ts";
import {
  type Expression,
  expressionsOf,
  implied,
  isLua,
  remembered,
  type SourceFile,
  Untranslatable,
} from "./syntax.ts";

/** In the function or constant `signature`, what matches `pattern` becomes `replacement`. If the pattern has `it`, only that does. */
export type Change = readonly [signature: string, pattern: string, replacement: string];

export interface ChangedFile {
  /** Inside src/. */
  readonly path: string;
  readonly text: string;
}

/** A function, with the names that a model gives to its parameters and to those of its helpers. */
export interface Site extends Context {
  readonly name: string;
  readonly declaration: Expression;
  /** By pattern: those that were found so far. */
  readonly places: Map<string, Place>;
}

interface Place {
  readonly expression: Expression;
  readonly found: Match;
}

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const PATHS = [...kernelFiles(ROOT), ...trustedFiles(ROOT)];
/** The new core's, for a name that begins with `next:`. */
const NEXT_RULES = "../src/rules.ts";
const texts = new Map<string, string>();
const files = new Map<string, SourceFile>();
const declarations = new Map<SourceFile, ReadonlyMap<string, Expression>>();
const sites = new Map<SourceFile, Map<string, Site>>();
const homes = new Map<string, string>();

function textOf(path: string): string {
  return remembered(texts, path, () => readFileSync(`${ROOT}src/${path}`, "utf8"));
}

export function sourceFile(path: string, changed?: ChangedFile): SourceFile {
  const text = changed?.path === path ? changed.text : textOf(path);
  const read = path.endsWith(".lua") ? readLua : readTypeScript;
  return remembered(files, changed?.path === path ? path + text : path, () => read(path, text));
}

/** By the names under which a model can ask for them. A constant and a script are functions without parameters. */
function declarationsIn(file: SourceFile): ReadonlyMap<string, Expression> {
  const functionOf = (body: Expression["body"] = []) => ({ ...implied({ line: 1 }, "function", ""), body });
  const module = posix.basename(file.path, ".lua");
  return remembered(declarations, file, () => {
    const found = new Map<string, Expression>();
    for (const statement of file.statements) {
      if (statement.kind !== "declare") continue;
      const { target, value } = statement;
      const isFunction = value.kind === "function";
      if (!isLua(file)) found.set(target.text, isFunction ? value : functionOf([{ kind: "return", value }]));
      else if (isFunction) found.set(`lua:${target.text}`, value).set(`lua:${module}.${target.text}`, value);
    }
    for (const [name, { value, owner }] of file.methods) found.set(name.replace("this", owner), value);
    return isLua(file) ? found.set(`lua:${module.toUpperCase()}`, functionOf(file.statements)) : found;
  });
}

function pathOf(name: string): string {
  return remembered(homes, name, () => {
    const isInLua = name.startsWith("lua:");
    const [owner = ""] = name.split(".");
    const declaration = new RegExp(`\\b(?:function|class|const) ${owner}\\b`);
    const mayHave = (path: string) => (isInLua ? path.endsWith(".lua") : declaration.test(textOf(path)));
    const paths = PATHS.filter((path) => mayHave(path) && declarationsIn(sourceFile(path)).has(name));
    if (paths[0] === undefined || paths.length > 1)
      throw new Untranslatable(`the kernel has ${paths.length} files, not one, that declare ${name}`);
    return paths[0];
  });
}

/** A signature is a name, and optionally names for the first parameters: `Tally.part(place)`. Helpers are in the same file. */
export function siteOf(signature: string, helpers: readonly string[] = [], changed?: ChangedFile): Site {
  const own = signature.replace(/^next:/, "");
  const [name = ""] = own.split("(");
  const file = sourceFile(own === signature ? pathOf(name) : NEXT_RULES, changed);
  const ofFile = remembered(sites, file, () => new Map<string, Site>());
  return remembered(ofFile, [own, ...helpers].join(), () => siteIn(file, name, [own, ...helpers]));
}

function siteIn(file: SourceFile, name: string, signatures: readonly string[]): Site {
  const declarationOf = (each: string) => {
    const declaration = declarationsIn(file).get(each);
    if (declaration === undefined) throw new Untranslatable(`src/${file.path} has no function ${each}`);
    return declaration;
  };
  const parameters = signatures.map((each) => {
    const [own = "", list = ""] = each.split("(");
    return [declarationOf(own), list.match(/\w+/g) ?? []] as const;
  });
  return { name, file, declaration: declarationOf(name), parameters: new Map(parameters), places: new Map() };
}

/** Throws unless the function has exactly one such place, so a model can't outlive the code that it's about. */
export function placeOf(pattern: string, site: Site): Place {
  return remembered(site.places, pattern, () => onlyPlace(pattern, site));
}

function onlyPlace(pattern: string, site: Site): Place {
  const matches = expressionsOf(site.declaration.body ?? []).flatMap((expression) => {
    const found = match(pattern, expression, site);
    return found === undefined ? [] : [{ expression, found }];
  });
  const [place, ...more] = new Map(matches.map((each) => [each.expression, each])).values();
  if (place === undefined || more.length > 0)
    throw new Untranslatable(
      `${site.name} has ${place ? more.length + 1 : 0} places, not one, for ${pattern}`,
    );
  return place;
}

/** In the replacement, `it`, the wildcards and the parameters become the source's text for them. */
export function changedFile([signature, pattern, replacement]: Change): ChangedFile {
  const site = siteOf(signature);
  const { path } = site.file;
  const source = textOf(path);
  const { expression, found } = placeOf(pattern, site);
  const spanOf = ({ span, text }: Expression) => {
    if (span === undefined) throw new Untranslatable(`src/${path} only implies ${text}`);
    return span;
  };
  const filled = replacement.replaceAll(/(?<![\w.#])[a-z_]\w*/g, (word) => {
    const part = found.get(word);
    if (part === undefined) return parameterName(word, site) ?? word;
    const text = source.slice(...spanOf(part));
    return part.kind === "operator" ? `(${text})` : text;
  });
  const [from, to] = spanOf(found.get(IT) ?? expression);
  return { path, text: source.slice(0, from) + filled + source.slice(to) };
}

/** What the source calls the parameter to which the signature gives this name. */
function parameterName(name: string, { declaration, parameters }: Site): string | undefined {
  const own = declaration.names?.[parameters.get(declaration)?.indexOf(name) ?? -1];
  if (own === undefined) return undefined;
  // In TypeScript, the function's first statements name its parameters.
  const naming = declaration.body?.find((each) => each.kind === "declare" && each.value.text === own);
  return naming !== undefined && "target" in naming ? naming.target.text : own;
}
