// A typedoc plugin that arranges the API reference as users see the package.

import { Comment, CommentTag, Converter, ReflectionKind } from "typedoc";
import { MarkdownPageEvent } from "typedoc-plugin-markdown";

/** @import { Application, DeclarationReflection, ProjectReflection } from "typedoc" */

/** The module of the types that public signatures use, but that no entry point exports. */
export const NOT_EXPORTED = "not exported";

/** @type {Readonly<Record<string, string>>} */
const SUMMARIES = {
  holdfast: "The locker, its leases, options, errors and events.",
  "holdfast/testing": "A locker that simulates failures in your tests.",
  "holdfast/redlock": "The API of redlock 4 and 5, on top of holdfast.",
  "holdfast/node-redis": "Adapters for node-redis clients.",
  "holdfast/iovalkey": "An adapter for iovalkey clients.",
  "holdfast/valkey-glide": "An adapter for Valkey GLIDE.",
  "holdfast/node-cron": "A plugin for node-cron.",
  "holdfast/nestjs": "A module and decorators for NestJS.",
  "holdfast/fastify": "A plugin for Fastify.",
  "holdfast/prometheus": "An observer for Prometheus.",
  "holdfast/opentelemetry": "An observer for OpenTelemetry.",
  "holdfast/sim": "Simulated servers on a virtual clock.",
  "holdfast/chaos": "Fault injection with real servers, and history checkers.",
  [NOT_EXPORTED]: "Types that public signatures use. You can't import them by name.",
};

/** typedoc calls every variant of a union "Type Literal". Its first constant, such as `type: "lost"`, says more. */
const VARIANT_HEADING = /^(#+) Type Literal(?=\n\n```ts\n[^`]*?(\w+: (?:"[^"]*"|true|false));)/gm;

/** @param {Application} app */
export function arrangeReference(app) {
  app.converter.on(Converter.EVENT_RESOLVE_BEGIN, ({ project }) => {
    const entries = project.getChildrenByKind(ReflectionKind.Module);
    gatherNotExported(project, entries);
    for (const entry of entries) entry.name = importPath(entry.name);
    for (const module of project.getChildrenByKind(ReflectionKind.Module)) {
      module.comment = new Comment([{ kind: "text", text: SUMMARIES[module.name] ?? "" }]);
      addTag(module, "@sortStrategy", "alphabetical");
      for (const declaration of module.children ?? []) {
        const group = groupOf(declaration);
        if (group !== undefined) addTag(declaration, "@group", group);
        listConstants(declaration);
        if (group !== "Errors") removeImplicitConstructor(declaration);
      }
    }
  });
  app.renderer.on(MarkdownPageEvent.END, (page) => {
    page.contents = (page.contents ?? "").replaceAll(VARIANT_HEADING, "$1 `$2`");
  });
}

/** @param {string} entry such as "index", "sim" or "observe/prometheus" */
function importPath(entry) {
  return entry === "index" ? "holdfast" : `holdfast/${entry.replace("observe/", "")}`;
}

/**
 * Entry points share these types, so they go into one module.
 *
 * @param {ProjectReflection} project
 * @param {readonly DeclarationReflection[]} entries
 */
function gatherNotExported(project, entries) {
  const [first, ...others] = entries.flatMap((entry) => entry.getChildrenByKind(ReflectionKind.Module));
  if (first === undefined) return;
  for (const other of others) project.mergeReflections(other, first);
  for (const entry of entries) entry.removeChild(first);
  first.parent = project;
  project.addChild(first);
  // The bundler numbers types that have the same name.
  for (const type of first.children ?? []) type.name = type.name.replace(/\$\d+$/, "");
}

/**
 * Other declarations stay in the group of their kind.
 *
 * @param {DeclarationReflection} declaration
 */
function groupOf({ kind, name }) {
  if (kind === ReflectionKind.Class && name.endsWith("Error")) return "Errors";
  if (kind !== ReflectionKind.Interface && kind !== ReflectionKind.TypeAlias) return undefined;
  return /(Options|Sources|Retry|Settings)$/.test(name) ? "Options" : "Types";
}

/**
 * A class whose constructor is internal ships without one. typedoc would then offer `new Locker()`, which doesn't work.
 *
 * @param {DeclarationReflection} declaration
 */
function removeImplicitConstructor(declaration) {
  const [constructor] = declaration.getChildrenByKind(ReflectionKind.Constructor);
  if (constructor?.signatures?.every(({ comment, parameters = [] }) => !comment && parameters.length === 0))
    declaration.project.removeReflection(constructor);
}

/**
 * The Markdown plugin omits the docstrings of a union's variants if all of them are constants, as in `LossCause`.
 *
 * @param {DeclarationReflection} declaration
 */
function listConstants({ type, comment }) {
  if (type?.type !== "union" || type.types.some((variant) => variant.type !== "literal")) return;
  const lines = (type.elementSummaries ?? []).flatMap((summary, index) =>
    summary.length === 0
      ? []
      : [`- \`${String(type.types[index])}\`: ${Comment.combineDisplayParts(summary)}`],
  );
  if (lines.length > 0) comment?.summary.push({ kind: "text", text: `\n\n${lines.join("\n")}` });
}

/**
 * @param {DeclarationReflection} declaration
 * @param {`@${string}`} tag
 * @param {string} text
 */
function addTag(declaration, tag, text) {
  declaration.comment ??= new Comment();
  declaration.comment.blockTags.push(new CommentTag(tag, [{ kind: "text", text }]));
}
