// `npm run docs:api`: generates docs/api.md from the package's declarations, without @internal members. With --check it only
// reports an outdated page. Fails on a missing or incomplete docstring (see `flawOf`).

import { readFileSync, writeFileSync } from "node:fs";
import process from "node:process";
import { fileURLToPath } from "node:url";

import { format, resolveConfig } from "prettier";
// TypeScript 7 has no compiler API for scripts yet.
import ts from "typescript59";

import { ENTRIES as BUILT } from "./entries.mjs";

const root = fileURLToPath(new URL("..", import.meta.url));
const PAGE = `${root}docs/api.md`;
const ENTRIES = Object.entries(BUILT).map(([file, source]) => {
  const name = file.replace(/^observe\//, "").replace(/\/?index$/, "");
  return /** @type {const} */ ([
    name === "" ? "holdfast" : `holdfast/${name}`,
    `${root}build/types/${source}.d.ts`,
  ]);
});

/** These come first on the page; the rest is alphabetical. */
const FIRST = [
  "createLocker",
  "Locker",
  "Lease",
  "LockerOptions",
  "CommonOptions",
  "RedisModeOptions",
  "HoldfastError",
];

const program = ts.createProgram(
  ENTRIES.map(([, file]) => file),
  { module: ts.ModuleKind.NodeNext, target: ts.ScriptTarget.ES2022, types: ["node"], skipLibCheck: true },
);
const checker = program.getTypeChecker();
/** A symbol that several entries export is described under the first one. */
const toldBefore = new Set();
/** Exported types are described under their own entry, not where they are used. */
const everyExport = new Set(ENTRIES.flatMap(([, file]) => exportsOf(file)));

/** Docstring defects. `sim` and `chaos` are exempt, since docs/testing.md describes them. */
const flaws = ENTRIES.filter(([name]) => !/sim|chaos/.test(name)).flatMap(([name, file]) =>
  exportsOf(file).flatMap((symbol) => flawsOf(symbol).map((flaw) => `${name}: ${flaw}`)),
);
if (flaws.length > 0) {
  console.error(`docstrings:\n  ${[...new Set(flaws)].join("\n  ")}`);
  process.exitCode = 1;
}

const text = `# API

Generated from the docstrings by \`npm run docs:api\`. Times are in milliseconds unless a name says otherwise. Members cannot be assigned unless they are marked as writable, and an optional member may also be \`undefined\`.

${ENTRIES.map(([name, file]) => entry(name, file)).join("\n")}`;

const page = await format(text, { ...(await resolveConfig(PAGE)), parser: "markdown" });
if (!process.argv.includes("--check")) writeFileSync(PAGE, page);
else if (readFileSync(PAGE, "utf8") !== page) {
  console.error("docs/api.md is not what the docstrings say: npm run docs:api");
  process.exitCode = 1;
}

/**
 * Functions and classes get a heading each; the other exports are listed.
 *
 * @param {string} name
 * @param {string} file
 */
function entry(name, file) {
  const exported = exportsOf(file);
  const again = exported.filter((symbol) => toldBefore.has(symbol)).map((symbol) => `\`${symbol.name}\``);
  const behind = usedBy(exported).filter((symbol) => !everyExport.has(symbol));
  const own = sorted([...exported, ...behind].filter((symbol) => !toldBefore.has(symbol)));
  for (const symbol of own) toldBefore.add(symbol);

  const lists = ["Options", "Errors", "Types"].flatMap((kind) => {
    const entries = own.filter((symbol) => !hasHeading(symbol) && kindOf(symbol) === kind).map(listedEntry);
    return entries.length === 0 ? [] : [`### ${kind} of ${name}`, entries.join("\n")];
  });
  return [
    `## ${name}`,
    ...(again.length === 0 ? [] : [`Also exports ${again.join(", ")}, as above.`]),
    ...own.filter(hasHeading).map(headedEntry),
    ...lists,
  ].join("\n\n");
}

/** @param {ts.Symbol} symbol */
function hasHeading(symbol) {
  return (symbol.flags & (ts.SymbolFlags.Function | ts.SymbolFlags.Class)) !== 0 && !isError(symbol);
}

/** @param {ts.Symbol} symbol */
function kindOf(symbol) {
  if (isError(symbol)) return "Errors";
  return /(Options|Sources|Retry|Settings)$/.test(symbol.name) ? "Options" : "Types";
}

/**
 * @param {string} file
 * @returns {ts.Symbol[]}
 */
function exportsOf(file) {
  const source = program.getSourceFile(file);
  const module = source && checker.getSymbolAtLocation(source);
  if (module === undefined) throw new Error(`${file} has no exports; npm run build?`);
  const symbols = checker
    .getExportsOfModule(module)
    .filter((symbol) => symbol.name !== "default")
    .map(resolved);
  return sorted(new Set(symbols));
}

/** @param {Iterable<ts.Symbol>} symbols */
function sorted(symbols) {
  const rank = (/** @type {ts.Symbol} */ { name }) =>
    FIRST.includes(name) ? FIRST.indexOf(name) : FIRST.length;
  return [...symbols].sort((a, b) => rank(a) - rank(b) || a.name.localeCompare(b.name, "en"));
}

/** @param {ts.Symbol} symbol */
function resolved(symbol) {
  return symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol;
}

/**
 * The package's own types that these declarations refer to, transitively.
 *
 * @param {readonly ts.Symbol[]} symbols
 */
function usedBy(symbols) {
  /** @type {Set<ts.Symbol>} */
  const found = new Set();
  /** @param {ts.Node} node */
  const visit = (node) => {
    if (ts.isTypeReferenceNode(node) || ts.isExpressionWithTypeArguments(node) || ts.isTypeQueryNode(node)) {
      const named = ts.isTypeReferenceNode(node)
        ? node.typeName
        : ts.isTypeQueryNode(node)
          ? node.exprName
          : node.expression;
      const symbol = checker.getSymbolAtLocation(named);
      if (symbol !== undefined) add(resolved(symbol));
    }
    ts.forEachChild(node, visit);
  };
  /** @param {ts.Symbol} symbol */
  const add = (symbol) => {
    if (found.has(symbol) || symbol.flags & ts.SymbolFlags.TypeParameter || !isOurs(symbol)) return;
    found.add(symbol);
    for (const node of shownOf(symbol)) visit(node);
  };
  for (const symbol of symbols) for (const node of shownOf(symbol)) visit(node);
  return sorted(found).filter((symbol) => !symbols.includes(symbol));
}

/**
 * The declarations of a symbol as far as the page shows them.
 *
 * @param {ts.Symbol} symbol
 * @returns {readonly ts.Node[]}
 */
function shownOf(symbol) {
  const declarations = symbol.declarations ?? [];
  const bases = declarations
    .filter(ts.isInterfaceDeclaration)
    .flatMap((each) => [...(each.heritageClauses ?? [])]);
  return [...ownMembersOf(symbol), ...bases, ...declarations.filter((each) => !isObject(each))];
}

/**
 * Excludes foreign types that we only augment, such as Fastify's application.
 *
 * @param {ts.Symbol} symbol
 */
function isOurs({ declarations = [] }) {
  return (
    declarations.length > 0 &&
    declarations.every((each) => each.getSourceFile().fileName.startsWith(`${root}build/types/`))
  );
}

/**
 * @param {ts.Node} node
 * @returns {node is ts.ClassDeclaration | ts.InterfaceDeclaration}
 */
function isObject(node) {
  return ts.isClassDeclaration(node) || ts.isInterfaceDeclaration(node);
}

/**
 * @param {ts.Symbol} symbol
 * @returns {string[]}
 */
function flawsOf(symbol) {
  const own = docOf(symbol) === "" ? [`${symbol.name} has no docstring`] : cutsOf(symbol);
  const members = membersOf(symbol).flatMap((node) => {
    const flaw = flawOf(node);
    return flaw === undefined ? [] : [`${symbol.name}.${node.name?.getText()} ${flaw}`];
  });
  return [...own, ...members];
}

/**
 * The compiler takes a bare `@` after a space for a tag, and ends the text there: a package such as `@valkey/valkey-glide` needs backticks.
 *
 * @param {ts.Symbol} symbol
 */
function cutsOf(symbol) {
  const tags = symbol.getJsDocTags(checker).filter(({ name }) => !["example", "internal"].includes(name));
  return tags.map(({ name }) => `${symbol.name} has a docstring that ends at @${name}`);
}

/**
 * Every public member needs a docstring. An option must state its default, and a number its range.
 *
 * @param {ts.ClassElement | ts.TypeElement} node
 */
function flawOf(node) {
  const symbol = node.name && checker.getSymbolAtLocation(node.name);
  if (symbol === undefined || symbol.name === "name") return undefined;
  const doc = docOf(symbol);
  if (doc === "") return "has no docstring";
  if (cutsOf(symbol).length > 0) return "has a docstring that ends at an @";
  const isOption =
    ts.isPropertySignature(node) &&
    node.questionToken !== undefined &&
    ts.isInterfaceDeclaration(node.parent) &&
    /(Options|Sources|Retry)$/.test(node.parent.name.text);
  const type = isOption ? node.type?.getText() : "undefined";
  if (type === "undefined") return undefined;
  if (!/default/i.test(doc)) return "does not say its default";
  if (/^number\b/.test(type ?? "") && !/at least|…|from /i.test(doc)) return "does not say its range";
  return undefined;
}

/** @param {ts.Symbol} symbol */
function headedEntry(symbol) {
  const functions = (symbol.declarations ?? []).filter(ts.isFunctionDeclaration);
  const signatures = functions.map((each) => `\`${inline(each).replace(/^export declare function /, "")}\``);
  const doc = docOf(symbol).replaceAll(/(?<!\n)\n(?!\n)/g, " ") + basesNote(symbol);
  const rest = [...examplesOf(symbol), membersList(symbol)].filter((text) => text !== "");
  return [`### ${symbol.name}`, ...signatures, doc, ...rest].join("\n\n");
}

/** @param {ts.Symbol} symbol */
function listedEntry(symbol) {
  const { definition, list } = bodyOf(symbol);
  const title = `- **\`${symbol.name}${parametersOf(symbol)}\`**`;
  const doc = (docOf(symbol) + basesNote(symbol)).replaceAll(/\s+/g, " ").trim();
  const hidden = everyExport.has(symbol) ? "" : " (not exported)";
  return [`${title}${hidden}${definition}${doc === "" ? "" : `: ${doc}`}`, indented(list)]
    .filter((text) => text !== "")
    .join("\n");
}

/** @param {ts.Symbol} symbol */
function parametersOf(symbol) {
  const [declaration] = symbol.declarations ?? [];
  const isGeneric =
    declaration !== undefined &&
    (ts.isInterfaceDeclaration(declaration) || ts.isTypeAliasDeclaration(declaration));
  const parameters = isGeneric ? (declaration.typeParameters ?? []) : [];
  return parameters.length === 0 ? "" : `<${parameters.map(inline).join(", ")}>`;
}

/**
 * The text after the name, and the lines below it.
 *
 * @param {ts.Symbol} symbol
 * @returns {{ readonly definition: string, readonly list: string }}
 */
function bodyOf(symbol) {
  const [declaration] = symbol.declarations ?? [];
  if (declaration === undefined) throw new Error(`${symbol.name} is declared nowhere`);
  if (ts.isTypeAliasDeclaration(declaration)) return typeBody(declaration.type);
  if (ts.isVariableDeclaration(declaration)) {
    const { type, initializer } = declaration;
    return {
      definition: type ? ` of type \`${inline(type)}\`` : ` = \`${initializer?.getText()}\``,
      list: "",
    };
  }
  const members = membersOf(symbol);
  checkComplete(symbol, members);
  if (isError(symbol)) return { definition: codeOf(symbol), list: membersList(symbol) };
  if (members.every((each) => docOfNode(each) === ""))
    return { definition: ` = \`{ ${members.map((each) => inline(each)).join("; ")} }\``, list: "" };
  return { definition: "", list: membersList(symbol) };
}

/**
 * Object types and documented variants get their own line.
 *
 * @param {ts.TypeNode} type
 */
function typeBody(type) {
  const variants = ts.isUnionTypeNode(type) ? variantsOf(type) : [];
  const isOfObjects = variants.some(({ node }) => holdsObject(node));
  const lines = variants
    .map(({ node, doc }) => ({ node, doc: [doc, ...notesIn(node)].filter((text) => text !== "").join(" ") }))
    .filter(({ doc }) => isOfObjects || doc !== "")
    .map(
      ({ node, doc }) => `- \`${inline(node).replace(/^\((.*)\)$/, "$1")}\`${doc === "" ? "" : `: ${doc}`}`,
    );
  return {
    definition: lines.length === variants.length && lines.length > 0 ? "" : ` = \`${inline(type)}\``,
    list: (variants.length > 0 ? lines : notesIn(type).map((note) => `- ${note}`)).join("\n"),
  };
}

/**
 * A variant's docstring precedes its `|`, so the compiler attaches it to no node.
 *
 * @param {ts.UnionTypeNode} union
 */
function variantsOf(union) {
  const source = union.getSourceFile().text;
  return union.types.map((node, index) => {
    const from = union.types[index - 1]?.end ?? union.getFullStart();
    const comments = source.slice(from, node.getStart()).match(/\/\*\*[\s\S]*?\*\//g) ?? [];
    return {
      node,
      doc: comments
        .map((text) =>
          text
            .replaceAll(/^\/\*\*|\s*\*\/$|^\s*\*/gm, "")
            .replaceAll(/\s+/g, " ")
            .trim(),
        )
        .join(" "),
    };
  });
}

/**
 * @param {ts.Node} node
 * @returns {boolean}
 */
function holdsObject(node) {
  return ts.isTypeLiteralNode(node) || ts.forEachChild(node, holdsObject) === true;
}

/**
 * The docstrings of a type's members. That of a discriminant, such as `type`, describes the whole type.
 *
 * @param {ts.Node} node
 * @returns {readonly string[]}
 */
function notesIn(node) {
  const inner = node.getChildren().flatMap(notesIn);
  if (!ts.isPropertySignature(node) || docOfNode(node) === "") return inner;
  const isTag = node.type !== undefined && ts.isLiteralTypeNode(node.type);
  return [isTag ? docOfNode(node) : `\`${node.name.getText()}\`: ${docOfNode(node)}`, ...inner];
}

/** @param {ts.Symbol} symbol */
function isError(symbol) {
  return (
    (symbol.flags & ts.SymbolFlags.Class) !== 0 &&
    checker.getDeclaredTypeOfSymbol(symbol).getProperty("stack") !== undefined
  );
}

/** @param {ts.Symbol} symbol */
function codeOf(symbol) {
  const code = checker.getDeclaredTypeOfSymbol(symbol).getProperty("code");
  const type = code && checker.getTypeOfSymbol(code);
  return type?.isStringLiteral() ? `, \`${type.value}\`` : "";
}

/**
 * Names the bases that describe the inherited members.
 *
 * @param {ts.Symbol} symbol
 */
function basesNote(symbol) {
  if (isError(symbol)) return "";
  const names = (symbol.declarations ?? [])
    .filter(isObject)
    .flatMap((each) => basesOf(each))
    .filter(isOurs)
    .map(({ name }) => `\`${name}\``);
  return names.length === 0 ? "" : ` Has the members of ${names.join(" and ")}, too.`;
}

/**
 * Members without a docstring share lines.
 *
 * @param {ts.Symbol} symbol
 */
function membersList(symbol) {
  const names = implementedNames(symbol);
  if (names !== "") return names;
  /** @type {string[]} */
  const lines = [];
  let isOpen = false;
  for (const each of ownMembersOf(symbol)) {
    const named = each.name && checker.getSymbolAtLocation(each.name);
    const isFirst = named?.declarations?.[0] === each;
    const doc = isFirst ? docOf(named).replaceAll(/\s+/g, " ") : docOfNode(each);
    const examples = isFirst ? examplesOf(named) : [];
    if (doc === "" && isOpen) lines.push(`${lines.pop()}, ${memberText(each)}`);
    else lines.push(`- ${memberText(each)}${doc === "" ? "" : `: ${doc}`}${examples.map(indented).join("")}`);
    isOpen = doc === "";
  }
  return lines.join("\n");
}

/**
 * An interface that a class of this page implements has the members of that class.
 *
 * @param {ts.Symbol} symbol
 */
function implementedNames(symbol) {
  const other = [...everyExport].find(({ declarations = [] }) =>
    declarations
      .filter(ts.isClassDeclaration)
      .some((each) => basesOf(each, ts.SyntaxKind.ImplementsKeyword).includes(symbol)),
  );
  if (other === undefined) return "";
  const names = new Set(membersOf(symbol).map(({ name }) => `\`${name?.getText()}\``));
  return `- As in \`${other.name}\`: ${[...names].join(", ")}`;
}

/**
 * Omits the members that a base class or the common error type already describes.
 *
 * @param {ts.Symbol} symbol
 */
function ownMembersOf(symbol) {
  const objects = (symbol.declarations ?? []).filter(isObject);
  const inherited = new Set(
    objects
      .flatMap((each) => basesOf(each))
      .filter(isOurs)
      .flatMap((base) => membersOf(base))
      .map(({ name }) => name?.getText()),
  );
  const own = objects.flatMap((each) => [...each.members, ...pickedBy(each)]).filter(isPublic);
  if (
    isError(symbol) &&
    !symbol.declarations?.some((each) => ts.getCombinedModifierFlags(each) & ts.ModifierFlags.Abstract)
  )
    return own.filter(({ name }) => !["name", "code", "help"].includes(name?.getText() ?? ""));
  return own.filter((each) => docOfNode(each) !== "" || !inherited.has(each.name?.getText()));
}

/**
 * Own members, then those inherited within this package. Built-in members are omitted.
 *
 * @param {ts.Symbol} symbol
 * @returns {readonly (ts.ClassElement | ts.TypeElement)[]}
 */
function membersOf(symbol) {
  const objects = (symbol.declarations ?? []).filter(isObject);
  const own = objects.flatMap((each) => [...each.members, ...pickedBy(each)]).filter(isPublic);
  const names = new Set(objects.flatMap((each) => [...each.members]).map((each) => each.name?.getText()));
  const bases = objects.flatMap((each) => basesOf(each)).filter(isOurs);
  const inherited = bases.flatMap((base) => membersOf(base));
  return [...own, ...inherited.filter((each) => each.name !== undefined && !names.has(each.name.getText()))];
}

/**
 * The members inherited through `Pick` or `Omit`.
 *
 * @param {ts.ClassDeclaration | ts.InterfaceDeclaration} declaration
 */
function pickedBy({ heritageClauses }) {
  return (heritageClauses ?? [])
    .flatMap(({ token, types }) => (token === ts.SyntaxKind.ExtendsKeyword ? [...types] : []))
    .filter(({ expression }) => ["Pick", "Omit"].includes(expression.getText()))
    .flatMap((base) => checker.getTypeAtLocation(base).getProperties())
    .flatMap(({ declarations = [] }) => declarations)
    .filter((each) => ts.isTypeElement(each) || ts.isClassElement(each));
}

/**
 * @param {ts.ClassDeclaration | ts.InterfaceDeclaration} declaration
 * @param {ts.SyntaxKind} keyword
 * @returns {readonly ts.Symbol[]}
 */
function basesOf(declaration, keyword = ts.SyntaxKind.ExtendsKeyword) {
  const clauses = (declaration.heritageClauses ?? []).filter(({ token }) => token === keyword);
  return clauses.flatMap(({ types }) =>
    types.flatMap(({ expression }) => {
      const symbol = checker.getSymbolAtLocation(expression);
      return symbol === undefined ? [] : [resolved(symbol)];
    }),
  );
}

/**
 * Compares with the compiler's member list, so that no form of inheritance is missed.
 *
 * @param {ts.Symbol} symbol
 * @param {readonly (ts.ClassElement | ts.TypeElement)[]} members
 */
function checkComplete(symbol, members) {
  if (!(symbol.declarations ?? []).some(ts.isInterfaceDeclaration)) return;
  const listed = new Set(members.flatMap(({ name }) => (name === undefined ? [] : [name.getText()])));
  const missing = checker
    .getPropertiesOfType(checker.getDeclaredTypeOfSymbol(symbol))
    .filter((property) => isOurs(property))
    .filter((property) => (property.declarations ?? []).every((each) => isPublic(/** @type {any} */ (each))))
    .map(({ name }) => name)
    .filter((name) => !name.startsWith("__@") && !listed.has(name));
  if (missing.length > 0) throw new Error(`${symbol.name} has ${missing.join(", ")}, which its list lacks`);
}

/** @param {ts.ClassElement | ts.TypeElement} node */
function isPublic(node) {
  const isHidden = ts.getJSDocTags(node).some(({ tagName }) => tagName.text === "internal");
  const name = node.name?.getText() ?? "";
  return (
    !isHidden &&
    !name.startsWith("#") &&
    !node.getText().startsWith("private ") &&
    !(ts.isConstructorDeclaration(node) && !isForUsers(node))
  );
}

/**
 * Only the library constructs errors.
 *
 * @param {ts.ConstructorDeclaration} node
 */
function isForUsers({ parent }) {
  const symbol = parent.name && checker.getSymbolAtLocation(parent.name);
  const type = symbol && checker.getDeclaredTypeOfSymbol(symbol);
  return type?.getProperty("stack") === undefined;
}

/** @param {ts.ClassElement | ts.TypeElement} node */
function memberText(node) {
  const isProperty = ts.isPropertyDeclaration(node) || ts.isPropertySignature(node);
  const isWritable = isProperty && !(ts.getCombinedModifierFlags(node) & ts.ModifierFlags.Readonly);
  const text = inline(node)
    .replace(/^(abstract )?(static )?/, "$2")
    .replace(/^get (\w+)\(\)/, "$1");
  return `\`${text}\`${isWritable ? " (writable)" : ""}`;
}

/**
 * The code on one line, without comments and without the modifiers that the page header states once.
 *
 * @param {ts.Node} node
 */
function inline(node) {
  return node
    .getText()
    .replaceAll(/\/\*\*[\s\S]*?\*\//g, "")
    .replaceAll(/\s+/g, " ")
    .replaceAll(/\breadonly (?=[\w"]+\??:)/g, "")
    .replaceAll(/(\?: [^;{}]*?) \| undefined(?=;|$)/g, "$1")
    .replaceAll(/[;,] \}/g, " }")
    .replace(/^\| |;$/g, "")
    .trim();
}

/** @param {string} text */
function indented(text) {
  return text.replaceAll(/^(?=.)/gm, "  ");
}

/**
 * Not fenced as "ts", which the tests of docs/ would run as whole programs. docstrings.test.ts runs these.
 *
 * @param {ts.Symbol} symbol
 */
function examplesOf(symbol) {
  return symbol
    .getJsDocTags(checker)
    .filter(({ name }) => name === "example")
    .map(({ text }) => `\n\`\`\`typescript\n${ts.displayPartsToString(text).trim()}\n\`\`\`\n`);
}

/** @param {ts.Symbol} symbol */
function docOf(symbol) {
  return ts.displayPartsToString(symbol.getDocumentationComment(checker)).trim();
}

/**
 * The node's own docstring on one line; never an inherited one.
 *
 * @param {ts.Node} node
 */
function docOfNode(node) {
  const own = ts.getJSDocCommentsAndTags(node).filter(ts.isJSDoc);
  return own
    .map(({ comment }) => ts.getTextOfJSDocComment(comment) ?? "")
    .join(" ")
    .replaceAll(/\s+/g, " ")
    .trim();
}
