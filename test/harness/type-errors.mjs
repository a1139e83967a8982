// `node type-errors.mjs CONFIG…` prints the errors of TypeScript 5.9 per config, as JSON. One process checks all projects, so
// startup and shared declarations are paid once.

import ts from "typescript59";

/** @type {Map<string, import("typescript59").SourceFile | undefined>} */
const files = new Map();

/** @param {string} config */
function typeCheck(config) {
  const system = { ...ts.sys, onUnRecoverableConfigFileDiagnostic: () => {} };
  const {
    options,
    fileNames = [],
    errors = [],
  } = ts.getParsedCommandLineOfConfigFile(config, {}, system) ?? {};
  const host = ts.createCompilerHost(options ?? {});
  const read = host.getSourceFile.bind(host);
  host.getSourceFile = (name, language, ...rest) => {
    const key = `${name} ${JSON.stringify(language, (_, value) => (typeof value === "function" ? undefined : value))}`;
    if (!files.has(key)) files.set(key, read(name, language, ...rest));
    return files.get(key);
  };
  const program = ts.createProgram(fileNames, options ?? {}, host);
  return ts.formatDiagnostics([...errors, ...ts.getPreEmitDiagnostics(program)], host);
}

console.log(JSON.stringify(Object.fromEntries(process.argv.slice(2).map((path) => [path, typeCheck(path)]))));
