/** Reads TypeScript, and the expressions of the models. */
import { posix } from "node:path";

import ts from "typescript";

import { localsOf } from "./locals.ts";
import { type Expression, implied, itemOf, oneLine, type SourceFile, type Statement } from "./syntax.ts";

const UNSET = new Set(["false", "undefined", "NaN"]);

export function readTypeScript(path: string, text: string): SourceFile {
  const { statements } = ts.createSourceFile(path, text, ts.ScriptTarget.Latest, true);
  const members = statements.filter(ts.isClassDeclaration).flatMap((each) => each.members);
  const methods = members
    .filter((member) => ts.isMethodDeclaration(member) || ts.isGetAccessor(member))
    .map(
      (member) =>
        [
          `this.${member.name.getText()}`,
          {
            value: functionOf(member),
            owner: ts.getNameOfDeclaration(member.parent)?.getText() ?? "",
            isGetter: ts.isGetAccessor(member),
          },
        ] as const,
    );
  const imports = statements.filter(ts.isImportDeclaration).flatMap((each) => importsOf(path, each));
  const file = {
    path,
    statements: statements.flatMap(statementsOf).filter(({ kind }) => kind === "declare"),
    methods: new Map(methods),
    imports: new Map(imports),
  };
  return { ...file, locals: localsOf(file) };
}

export function readExpression(text: string): Expression {
  const file = ts.createSourceFile("model.ts", `(${text})`, ts.ScriptTarget.Latest, true);
  const [statement, ...more] = file.statements;
  const errors = Reflect.get(file, "parseDiagnostics") as readonly unknown[];
  if (statement === undefined || !ts.isExpressionStatement(statement) || more.length + errors.length > 0)
    throw new SyntaxError(`not an expression: ${text}`);
  return expressionOf(statement.expression);
}

function importsOf(
  from: string,
  { importClause, moduleSpecifier }: ts.ImportDeclaration,
): [string, { path: string; name?: string }][] {
  const path = posix.join(posix.dirname(from), moduleSpecifier.getText().slice(1, -1));
  const named = importClause?.namedBindings;
  if (named === undefined) return [];
  if (ts.isNamespaceImport(named)) return [[named.name.text, { path }]];
  return named.elements.map(({ name, propertyName = name }) => [
    name.text,
    { path, name: propertyName.text },
  ]);
}

function nodeOf(
  node: ts.Node,
  kind: Expression["kind"],
  parts: readonly ts.Node[] = [],
  value = "",
): Expression {
  const { line } = node.getSourceFile().getLineAndCharacterOfPosition(node.getStart());
  const span = [node.getStart(), node.end] as const;
  return { kind, text: oneLine(node.getText()), line: line + 1, span, value, parts: parts.map(expressionOf) };
}

function expressionOf(node: ts.Node): Expression {
  const text = node.getText();
  if (ts.isParenthesizedExpression(node) || ts.isAsExpression(node)) return expressionOf(node.expression);
  if (ts.isNumericLiteral(node)) return nodeOf(node, "number", [], node.text);
  if (ts.isStringLiteral(node)) return nodeOf(node, "string", [], node.text);
  if (text === "true" || UNSET.has(text)) return nodeOf(node, "boolean", [], String(text === "true"));
  if (ts.isIdentifier(node) || text === "this") return nodeOf(node, "name");
  if (ts.isPropertyAccessExpression(node)) return nodeOf(node, "member", [node.expression], node.name.text);
  if (ts.isElementAccessExpression(node))
    return nodeOf(node, "index", [node.expression, node.argumentExpression]);
  if (ts.isCallExpression(node) || ts.isNewExpression(node))
    return nodeOf(node, "call", [node.expression, ...(node.arguments ?? [])]);
  if (ts.isAwaitExpression(node)) return nodeOf(node, "operator", [node.expression], "await");
  if (ts.isPrefixUnaryExpression(node))
    return nodeOf(node, "operator", [node.operand], ts.tokenToString(node.operator));
  if (ts.isBinaryExpression(node))
    return nodeOf(node, "operator", [node.left, node.right], node.operatorToken.getText());
  if (ts.isConditionalExpression(node))
    return nodeOf(node, "operator", [node.condition, node.whenTrue, node.whenFalse], "?");
  if (ts.isArrayLiteralExpression(node)) return nodeOf(node, "list", node.elements);
  if (ts.isSpreadElement(node) || ts.isSpreadAssignment(node))
    return nodeOf(node, "spread", [node.expression]);
  if (ts.isPropertyAssignment(node)) return expressionOf(node.initializer);
  if (ts.isShorthandPropertyAssignment(node)) return expressionOf(node.name);
  if (ts.isObjectLiteralExpression(node))
    return {
      ...nodeOf(node, "record", node.properties),
      names: node.properties.map(({ name }) => name?.getText() ?? ""),
    };
  return ts.isArrowFunction(node) ? functionOf(node) : otherOf(node);
}

/** Only patterns look into it. */
function otherOf(node: ts.Node): Expression {
  const parts: ts.Node[] = [];
  node.forEachChild((child) => {
    if (ts.isExpression(child)) parts.push(child);
  });
  return nodeOf(node, "other", parts, parts.length > 0 ? ts.SyntaxKind[node.kind] : node.getText());
}

function functionOf(node: ts.FunctionLikeDeclaration): Expression {
  const { parameters, body } = node;
  const made = nodeOf(node, "function");
  const names = parameters.map((_, index) => `parameter ${index}`);
  const head = parameters.flatMap((each, index) =>
    declare(each.name, implied(made, "name", `parameter ${index}`), each.initializer),
  );
  if (body === undefined) return nodeOf(node, "other");
  const rest: Statement[] = ts.isBlock(body)
    ? statementsOf(body)
    : [{ kind: "return", value: expressionOf(body) }];
  return { ...made, names, body: [...head, ...rest] };
}

/** A pattern becomes one declaration for each of its names. */
function declare(name: ts.BindingName, given: Expression, fallback?: ts.Expression): Statement[] {
  const value = fallback === undefined ? given : operation("??", given, expressionOf(fallback));
  if (ts.isIdentifier(name)) return [{ kind: "declare", target: expressionOf(name), value }];
  return name.elements.flatMap((element, index) => {
    if (ts.isOmittedExpression(element)) return [];
    const key = (element.propertyName ?? element.name).getText();
    const member = { ...implied(value, "member", `${value.text}.${key}`, value), value: key };
    const item = value.kind === "list" ? value.parts[index] : undefined;
    return declare(
      element.name,
      ts.isObjectBindingPattern(name) ? member : (item ?? itemOf(value, index)),
      element.initializer,
    );
  });
}

function operation(operator: string, left: Expression, right: Expression): Expression {
  return {
    ...implied(left, "operator", `${left.text} ${operator} ${right.text}`, left, right),
    value: operator,
  };
}

function statementsOf(node: ts.Node | undefined): Statement[] {
  if (node === undefined) return [];
  const orUnset = (part?: ts.Node) =>
    part === undefined ? implied(nodeOf(node, "other"), "boolean", "false") : expressionOf(part);
  if (ts.isBlock(node)) return node.statements.flatMap(statementsOf);
  if (ts.isTryStatement(node) && node.catchClause === undefined) return statementsOf(node.tryBlock);
  if (ts.isVariableStatement(node))
    return node.declarationList.declarations.flatMap(({ name, initializer }) =>
      declare(name, orUnset(initializer)),
    );
  if (ts.isFunctionDeclaration(node) && node.name !== undefined) return declare(node.name, functionOf(node));
  if (ts.isExpressionStatement(node)) return [effectOf(node.expression)];
  if (ts.isReturnStatement(node)) return [{ kind: "return", value: orUnset(node.expression) }];
  if (ts.isIfStatement(node))
    return [
      {
        kind: "if",
        value: expressionOf(node.expression),
        yes: statementsOf(node.thenStatement),
        no: statementsOf(node.elseStatement),
      },
    ];
  if (ts.isForStatement(node))
    return [{ kind: "loop", value: orUnset(node.condition), body: statementsOf(node.statement) }];
  if (ts.isForOfStatement(node)) {
    const item = node.initializer.getText().replace("const ", "");
    return [{ kind: "loop", item, value: expressionOf(node.expression), body: statementsOf(node.statement) }];
  }
  return [{ kind: "other", value: nodeOf(node, "other") }];
}

function effectOf(node: ts.Expression): Statement {
  if (ts.isPostfixUnaryExpression(node)) {
    const target = expressionOf(node.operand);
    return {
      kind: "assign",
      target,
      value: operation(node.getText().slice(-1), target, implied(target, "number", "1")),
    };
  }
  const whole = expressionOf(node);
  const [target, value] = whole.parts;
  const [, operator] =
    /^(|[-+*/]|\|\||&&|\?\?)=$/.exec(whole.kind === "operator" ? (whole.value ?? "") : "") ?? [];
  if (operator === undefined || target === undefined || value === undefined)
    return { kind: "effect", value: whole };
  return { kind: "assign", target, value: operator === "" ? value : operation(operator, target, value) };
}
