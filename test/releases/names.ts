/** The names that a built checkout offers. Each is a line for reports, such as `holdfast: Lease.fence`, and the word that a manual uses for it. */
import { execFileSync, spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";

import { Registry } from "prom-client";
// TypeScript 7 has no compiler API yet.
import ts from "typescript59";

import { freePort } from "../../lab/chaos/machine/ports.ts";
import { waitForValue } from "../../lab/chaos/machine/wait-for.ts";
import { filesIn } from "../../scripts/sources.mjs";
import type * as holdfast from "../../src/index.ts";
import type * as prometheus from "../../src/observe/prometheus.ts";

export type Names = Map<string, string>;

/** Entry points, the exports that `isWanted`, and the members and values of every type that those lead to. */
export function declaredNames(checkout: string, isWanted: (name: string) => boolean): Names {
  const { exports } = JSON.parse(readFileSync(join(checkout, "package.json"), "utf8")) as {
    exports: Record<string, string | { require: { types: string } }>;
  };
  const entries = Object.entries(exports).flatMap(([path, targets]) =>
    typeof targets === "string"
      ? []
      : [{ entry: `holdfast${path.slice(1)}`, file: join(checkout, targets.require.types) }],
  );
  const files = entries.map(({ file }) => file);
  const program = ts.createProgram(files, { module: ts.ModuleKind.NodeNext, strict: true, types: [] });
  const checker = program.getTypeChecker();
  const isOurs = ({ fileName }: ts.SourceFile) => fileName.startsWith(join(checkout, "dist"));
  const names: Names = new Map();

  const reached = new Set<ts.Node>();
  const reach = (symbol: ts.Symbol): void => {
    const { declarations = [] } =
      symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol;
    for (const each of declarations) if (isOurs(each.getSourceFile())) reached.add(each);
  };
  const visit = (node: ts.Node): void => {
    if (ts.isLiteralTypeNode(node) && ts.isStringLiteral(node.literal))
      names.set(`the value "${node.literal.text}"`, node.literal.text);
    if ((ts.isTypeElement(node) || ts.isClassElement(node)) && node.name && ts.isIdentifier(node.name))
      names.set(`the member ${node.name.text}`, node.name.text);
    if (ts.isInterfaceDeclaration(node) || ts.isClassDeclaration(node) || ts.isTypeAliasDeclaration(node))
      for (const { name, declarations = [] } of checker.getTypeAtLocation(node).getProperties())
        if (declarations.some((each) => isOurs(each.getSourceFile())))
          // The bundler numbers types that share a name.
          names.set(`${node.name?.text.replace(/\$\d+$/, "")}.${name}`, name);
    const symbol = ts.isIdentifier(node) ? checker.getSymbolAtLocation(node) : undefined;
    if (symbol !== undefined) reach(symbol);
    node.forEachChild(visit);
  };

  for (const { entry, file } of entries) {
    names.set(entry, entry);
    const exported = checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(file)!)!);
    for (const symbol of exported.filter(({ name }) => isWanted(name))) {
      names.set(`${entry}: ${symbol.name}`, symbol.name);
      reach(symbol);
    }
  }
  // The loop also visits what it adds.
  for (const declaration of reached) visit(declaration);
  return names;
}

/** Those of these variables and warning codes that the code spells out, or that `loadConfig` reads as an option. */
export async function variableNames(checkout: string, candidates: readonly string[]): Promise<Names> {
  const code = filesIn("dist", ".js", checkout).map((file) => readFileSync(join(checkout, file), "utf8"));
  const spelled = new Set(code.join().match(/\bHOLDFAST_\w+/g));
  const { loadConfig } = (await import(
    pathToFileURL(join(checkout, "dist/index.js")).href
  )) as typeof holdfast;
  const outcomeWith = (variables: object) => {
    try {
      return JSON.stringify(loadConfig({ env: { HOLDFAST_MODE: "memory", ...variables } }));
    } catch (error) {
      return String(error);
    }
  };
  const known = candidates.filter(
    (name) => spelled.has(name) || outcomeWith({ [name]: "1" }) !== outcomeWith({}),
  );
  return new Map(known.map((name) => [name, name]));
}

/** The metrics of `holdfast/prometheus`, and of `holdfast serve` on the server at `url`. */
export async function metricNames(checkout: string, url: string): Promise<Names> {
  const entry = pathToFileURL(join(checkout, "dist/observe/prometheus.js")).href;
  const register = new Registry();
  ((await import(entry)) as typeof prometheus).prometheusObserver({ register });
  const port = String(await freePort());
  const args = [join(checkout, "dist/cli/main.js"), "serve", "--port", port, "--nodes", url];
  const serve = spawn(process.execPath, args, { stdio: "ignore" });
  const read = () =>
    fetch(`http://127.0.0.1:${port}/metrics`).then(
      (reply) => (reply.ok ? reply.text() : undefined),
      () => undefined,
    );
  const served = await waitForValue(read, { what: "holdfast serve answers" }).finally(() => serve.kill());
  const names = `${await register.metrics()}\n${served}`.match(/(?<=^# TYPE )\w+/gm);
  return new Map(names?.map((name) => [name, name]));
}

/** Commands, and the flags that the help of each names. */
export function commandLineNames(checkout: string): string[] {
  const help = (...command: string[]) =>
    execFileSync(process.execPath, [join(checkout, "dist/cli/main.js"), ...command, "--help"], {
      encoding: "utf8",
    });
  const [list = ""] = /^commands$.*?^$/ms.exec(help()) ?? [];
  const commands = list.match(/(?<=^ {2})[a-z-]+/gm) ?? [];
  return [[], ...commands.map((name) => [name])].flatMap((command) => {
    const call = ["holdfast", ...command].join(" ");
    // A flag that only stands in a sentence may be another command's.
    const flags = help(...command).match(/(?<=^ {2}|\[)--[a-z][a-z-]*/gm) ?? [];
    return [`${call} --help`, ...flags.map((flag) => `${call} ${flag}`)];
  });
}
