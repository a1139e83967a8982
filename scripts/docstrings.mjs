// A typedoc plugin that fails on a missing docstring, and on an option that doesn't state its default or range.

import { Application, Comment, ReflectionKind } from "typedoc";

/** @import { DeclarationReflection } from "typedoc" */

/** The entry points that are checked. docs/fault-injection.md describes the other two. */
const CHECKED = /^holdfast(?!\/sim|\/chaos)/;
/** The optional properties of these interfaces are options. */
const OPTIONS = /(Options|Sources|Retry)(\.\w+)?$/;
/** Members of the built-in errors. */
const BUILT_IN = ["name", "errors"];

/** @param {Application} app */
export function checkDocstrings(app) {
  app.on(Application.EVENT_VALIDATE_PROJECT, (project) => {
    const entries = project.getChildrenByKind(ReflectionKind.Module).filter(({ name }) => CHECKED.test(name));
    for (const entry of entries)
      for (const flaw of (entry.children ?? []).flatMap(flawsOf)) app.logger.error(`${entry.name}: ${flaw}`);
  });
}

/** @param {DeclarationReflection} exported */
function flawsOf(exported) {
  // A second name of an export, or the types that belong to a class.
  if (exported.kindOf([ReflectionKind.Reference, ReflectionKind.Namespace])) return [];
  const own = textFlawOf(docOf(exported));
  if (own !== undefined) return [`${exported.name} ${own}`];
  const members = exported.kindOf(ReflectionKind.ClassOrInterface) ? (exported.children ?? []) : [];
  return members.flatMap((member) => {
    const flaw = flawOf(member);
    return flaw === undefined ? [] : [`${exported.name}.${member.name} ${flaw}`];
  });
}

/**
 * Every public member needs a docstring. An option must state its default, and a number its range.
 *
 * @param {DeclarationReflection} member
 */
function flawOf(member) {
  if (member.kindOf(ReflectionKind.Constructor) || BUILT_IN.includes(member.name)) return undefined;
  const doc = docOf(member);
  const flaw = textFlawOf(doc);
  if (flaw !== undefined || !isOption(member)) return flaw;
  if (!/default/i.test(doc)) return "does not say its default";
  if (/^number\b/.test(String(member.type)) && !/at least|…|from /i.test(doc))
    return "does not say its range";
  return undefined;
}

/**
 * Editors take an `@` after a space for a tag, and end the text there. A package such as `@valkey/valkey-glide` needs backticks.
 *
 * @param {string} doc
 */
function textFlawOf(doc) {
  if (doc === "") return "has no docstring";
  return /(?:^|\s)@\w/.test(doc.replaceAll(/`[^`]*`/g, "`"))
    ? "has a docstring that ends at an @"
    : undefined;
}

/** @param {DeclarationReflection} member */
function isOption({ flags, type, parent, inheritedFrom }) {
  const owners = [parent?.name ?? "", inheritedFrom?.name ?? ""];
  // The type `undefined` forbids an option of another mode.
  return flags.isOptional && String(type) !== "undefined" && owners.some((name) => OPTIONS.test(name));
}

/** @param {DeclarationReflection} declaration */
function docOf(declaration) {
  const comments = [declaration, ...declaration.getAllSignatures()].map(({ comment }) => comment?.summary);
  return comments
    .map((summary) => Comment.combineDisplayParts(summary))
    .join("")
    .trim();
}
