/** The script of the thread. The package's build replaces this module with the whole program as text, which no bundler can lose. */
export function threadCode(): string {
  return `import(${JSON.stringify(new URL("./program.js", import.meta.url).href)})`;
}
