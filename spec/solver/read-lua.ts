/** Reads a file of src/node/lua, without its includes. */
import luaparse, { type Node } from "luaparse";

import { type Expression, implied, itemOf, oneLine, type SourceFile, type Statement } from "./syntax.ts";

const OPERATORS: Readonly<Record<string, string>> = { "~=": "!=" };
/** `ARGV[CALL.tauUs]` reads as `ARGV.tauUs`. */
const POSITION = /^(?:CALL|ADMIT|MARKER)\.(\w+)$/;
/** These only need to differ from each other. */
const LETTER = /^(?:STATUS\.\w+|OP\.\w+|READERS)$/;

export function readLua(path: string, source: string): SourceFile {
  const textOf = (node: Node) => oneLine(source.slice(...(Reflect.get(node, "range") as [number, number])));
  const nodeOf = (
    node: Node,
    kind: Expression["kind"],
    parts: readonly Node[] = [],
    value = "",
  ): Expression => ({
    kind,
    text: textOf(node),
    line: node.loc?.start.line ?? 0,
    value,
    parts: parts.map(expressionOf),
  });

  /** A call has all its results here. */
  function resultsOf(node: Node): Expression {
    return node.type === "CallExpression"
      ? nodeOf(node, "call", [node.base, ...node.arguments])
      : expressionOf(node);
  }

  function expressionOf(node: Node): Expression {
    if (LETTER.test(textOf(node))) return nodeOf(node, "string", [], textOf(node));
    switch (node.type) {
      case "NumericLiteral":
        return nodeOf(node, "number", [], String(node.value));
      case "StringLiteral":
        return nodeOf(node, "string", [], node.raw.slice(1, -1));
      case "BooleanLiteral":
      case "NilLiteral":
        return nodeOf(node, "boolean", [], String(node.value === true));
      case "Identifier":
        return nodeOf(node, "name");
      case "MemberExpression":
        return nodeOf(node, "member", [node.base], node.identifier.name);
      case "IndexExpression": {
        const [, name] = POSITION.exec(textOf(node.index)) ?? [];
        return name === undefined ? nodeOf(node, "other") : nodeOf(node, "member", [node.base], name);
      }
      case "CallExpression":
        return itemOf(resultsOf(node), 0);
      case "UnaryExpression":
        return nodeOf(node, "operator", [node.argument], node.operator);
      case "BinaryExpression":
      case "LogicalExpression":
        return nodeOf(node, "operator", [node.left, node.right], OPERATORS[node.operator] ?? node.operator);
      case "TableConstructorExpression": {
        const names = node.fields.map((field) =>
          "key" in field ? textOf(field.key).replace(POSITION, "$1") : "",
        );
        return {
          ...nodeOf(
            node,
            "record",
            node.fields.map(({ value }) => value),
          ),
          names,
        };
      }
      case "FunctionDeclaration":
        return {
          ...nodeOf(node, "function"),
          names: node.parameters.map(textOf),
          body: node.body.flatMap(statementsOf),
        };
      default:
        return nodeOf(node, "other");
    }
  }

  function statementsOf(node: Node): Statement[] {
    const nil = implied(nodeOf(node, "other"), "boolean", "false");
    switch (node.type) {
      case "LocalStatement":
      case "AssignmentStatement":
        return node.variables.map((variable, index) => {
          const [own, last] = [node.init[index], node.init.at(-1)];
          const result =
            last?.type === "CallExpression" ? itemOf(resultsOf(last), index - node.init.length + 1) : nil;
          const kind = node.type === "LocalStatement" ? "declare" : "assign";
          return {
            kind,
            target: expressionOf(variable),
            value: own === undefined ? result : expressionOf(own),
          };
        });
      case "FunctionDeclaration":
        return [
          { kind: "declare", target: expressionOf(node.identifier ?? node), value: expressionOf(node) },
        ];
      case "CallStatement":
        return [{ kind: "effect", value: resultsOf(node.expression) }];
      case "ReturnStatement": {
        const [first, second] = node.arguments;
        return [
          {
            kind: "return",
            value: second ? nodeOf(node, "list", node.arguments) : first ? resultsOf(first) : nil,
          },
        ];
      }
      case "IfStatement":
        return node.clauses.reduceRight<Statement[]>((no, clause) => {
          const yes = clause.body.flatMap(statementsOf);
          return clause.type === "ElseClause"
            ? yes
            : [{ kind: "if", value: expressionOf(clause.condition), yes, no }];
        }, []);
      case "ForNumericStatement":
      case "ForGenericStatement":
        return [{ kind: "loop", value: nil, body: node.body.flatMap(statementsOf) }];
      default:
        return [{ kind: node.type === "BreakStatement" ? "break" : "other", value: nodeOf(node, "other") }];
    }
  }

  const { body } = luaparse.parse(source, { luaVersion: "5.1", ranges: true, locations: true });
  return { path, statements: body.flatMap(statementsOf), methods: new Map(), imports: new Map() };
}
