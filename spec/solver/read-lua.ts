/** Reads a Lua file without its includes, and the patterns for it. */
import luaparse, { type Node } from "luaparse";

import { localsOf } from "./locals.ts";
import {
  type Expression,
  implied,
  itemOf,
  oneLine,
  ownExpressionsOf,
  type SourceFile,
  type Statement,
} from "./syntax.ts";

const OPERATORS: Readonly<Record<string, string>> = { "~=": "!=" };
/** `ARGV[CALL.tauUs]` reads as `ARGV.tauUs`. */
const POSITION = /^(?:CALL|ADMIT|MARKER)\.(\w+)$/;
/** These only need to differ from each other. */
const LETTER = /^(?:STATUS\.\w+|OP\.\w+|READERS)$/;

/** An expression or an assignment. A call at its top stands for all its results. */
export function readLuaPattern(pattern: string): Expression {
  const isAssignment = /^[^'(]* = /.test(pattern);
  const [statement] = readLua("pattern.lua", isAssignment ? pattern : `return ${pattern}`).statements;
  const [expression] = statement === undefined ? [] : ownExpressionsOf(statement);
  if (expression === undefined) throw new SyntaxError(`not a pattern: ${pattern}`);
  return expression;
}

export function readLua(path: string, source: string): SourceFile {
  const spanOf = (node: Node) => Reflect.get(node, "range") as [number, number];
  const textOf = (node: Node) => oneLine(source.slice(...spanOf(node)));
  const nodeOf = (
    node: Node,
    kind: Expression["kind"],
    parts: readonly Node[] = [],
    value = "",
  ): Expression => ({
    kind,
    text: textOf(node),
    line: node.loc?.start.line ?? 0,
    span: spanOf(node),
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
        return name === undefined
          ? nodeOf(node, "other", [node.base, node.index], "[]")
          : nodeOf(node, "member", [node.base], name);
      }
      case "CallExpression":
        return { ...itemOf(resultsOf(node), 0), span: spanOf(node) };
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
      case "AssignmentStatement": {
        const values = node.init.map(expressionOf);
        const [call] = node.init.at(-1)?.type === "CallExpression" ? (values.at(-1)?.parts ?? []) : [];
        return node.variables.map((variable, index) => {
          const result = call === undefined ? nil : itemOf(call, index - values.length + 1);
          const kind = node.type === "LocalStatement" ? "declare" : "assign";
          return {
            kind,
            target: expressionOf(variable),
            value: values[index] ?? result,
          };
        });
      }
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
      case "ForGenericStatement": {
        const head = ("variable" in node ? [node.variable] : node.variables).map((variable): Statement => ({
          kind: "declare",
          target: expressionOf(variable),
          value: nodeOf(variable, "other"),
        }));
        return [{ kind: "loop", value: nil, body: [...head, ...node.body.flatMap(statementsOf)] }];
      }
      default:
        return [{ kind: node.type === "BreakStatement" ? "break" : "other", value: nodeOf(node, "other") }];
    }
  }

  const { body } = luaparse.parse(source, { luaVersion: "5.1", ranges: true, locations: true });
  const file = { path, statements: body.flatMap(statementsOf), methods: new Map(), imports: new Map() };
  return { ...file, locals: localsOf(file) };
}
