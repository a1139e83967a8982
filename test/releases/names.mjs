// `node test/releases/names.mjs VERSION`: writes the names that a packed build (pack.mjs) declares to VERSION/names.json, from
// which types.test.ts generates a program.

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";

import { format } from "prettier";
// TypeScript 7 has no compiler API for scripts yet.
import ts from "typescript59";

/** The properties that tell the kinds of a union apart. */
const TAGS = ["type", "outcome", "is"];

const here = fileURLToPath(new URL(".", import.meta.url));
const [, , version = ""] = process.argv;
// Inside the repository, so that the types of ioredis and others are found.
const folder = mkdtempSync(join(here, "unpacked-"));
try {
  execFileSync("tar", ["-xzf", join(here, version, "build.tgz"), "-C", folder]);
  const names = namesIn(join(folder, "package"));
  writeFileSync(
    join(here, version, "names.json"),
    await format(JSON.stringify(names), { parser: "json", printWidth: 110 }),
  );
} finally {
  rmSync(folder, { recursive: true });
}

/** @param {string} root */
function namesIn(root) {
  const { exports } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
  const entries = Object.entries(exports).filter(([, targets]) => typeof targets === "object");
  /** @type {(target: string) => string} */
  const declarationsOf = (target) => join(root, target.replace(/\.js$/, ".d.ts"));
  const files = entries.map(([, targets]) => declarationsOf(targets.import.default));
  const program = ts.createProgram(files, {
    module: ts.ModuleKind.NodeNext,
    target: ts.ScriptTarget.ES2022,
    types: ["node"],
    strict: true,
    exactOptionalPropertyTypes: true,
    skipLibCheck: true,
  });
  const checker = program.getTypeChecker();
  /** @type {(symbol: ts.Symbol) => boolean} */
  const isOurs = (symbol) =>
    (symbol.declarations ?? []).some((each) => each.getSourceFile().fileName.startsWith(root));
  return Object.fromEntries(
    entries.map(([entry, targets]) => {
      const file = targets.import.default;
      const source = program.getSourceFile(declarationsOf(file));
      const module = source && checker.getSymbolAtLocation(source);
      if (module === undefined) throw new Error(`${entry} has no declarations`);
      const symbols = checker
        .getExportsOfModule(module)
        .toSorted((a, b) => a.name.localeCompare(b.name, "en"));
      const values = symbols
        .filter(isValue)
        .map((symbol) => symbol.name + (isMade(symbol) ? "" : " (not made)"));
      const types = symbols.flatMap((symbol) => {
        const own = resolved(symbol);
        if (!(own.flags & ts.SymbolFlags.Type)) return [];
        const type = checker.getDeclaredTypeOfSymbol(own);
        return [[symbol.name + parametersOf(own, type), propertiesOf(type)]];
      });
      return [entry, { file: file.replace("./dist/", ""), values, types: Object.fromEntries(types) }];
    }),
  );

  /** @param {ts.Symbol} symbol */
  function resolved(symbol) {
    return symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol;
  }

  /** @param {ts.Symbol} symbol */
  function isValue(symbol) {
    const isTypeOnly = (symbol.declarations ?? []).some(
      (each) => ts.isExportSpecifier(each) && ts.isTypeOnlyExportDeclaration(each),
    );
    return (resolved(symbol).flags & ts.SymbolFlags.Value) !== 0 && !isTypeOnly;
  }

  /**
   * A class without a declared constructor had an internal one, so programs do not instantiate it.
   *
   * @param {ts.Symbol} symbol
   */
  function isMade(symbol) {
    const classes = (resolved(symbol).declarations ?? []).filter(ts.isClassDeclaration);
    return classes.every(({ members }) => members.some(ts.isConstructorDeclaration));
  }

  /**
   * @param {ts.Symbol} symbol
   * @param {ts.Type} type
   */
  function parametersOf(symbol, type) {
    const own = type.aliasTypeArguments ?? /** @type {ts.InterfaceType} */ (type).typeParameters ?? [];
    const isGeneric = (symbol.declarations ?? []).some(
      (each) => "typeParameters" in each && each.typeParameters !== undefined,
    );
    return isGeneric ? `<${own.map(() => "any").join(", ")}>` : "";
  }

  /**
   * The property names as one string. A discriminated union has one per variant, such as `type=acquired`.
   *
   * @param {ts.Type} type
   * @returns {string | Record<string, string>}
   */
  function propertiesOf(type) {
    const parts = type.isUnion() ? type.types : [type];
    const tag = TAGS.find((name) => parts.every((part) => valueOf(part, name) !== undefined));
    if (parts.length === 1) return namesOf(type);
    if (tag === undefined) return "";
    return Object.fromEntries(parts.map((part) => [`${tag}=${valueOf(part, tag)}`, namesOf(part)]));
  }

  /** @param {ts.Type} type */
  function namesOf(type) {
    if (!(type.flags & ts.TypeFlags.Object) && !type.isIntersection()) return "";
    const own = checker.getPropertiesOfType(type).filter(isOurs);
    return own
      .map(({ name }) => name)
      .filter((name) => !/^(__|#)/.test(name))
      .join(" ");
  }

  /**
   * @param {ts.Type} part
   * @param {string} name
   */
  function valueOf(part, name) {
    const symbol = part.getProperty(name);
    const type = symbol && checker.getTypeOfSymbol(symbol);
    return type?.isStringLiteral() ? type.value : undefined;
  }
}
