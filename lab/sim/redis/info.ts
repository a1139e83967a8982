/** The text of INFO, for clients and scripts alike. */
export type Sections = Readonly<Record<string, () => readonly string[]>>;

/** As in Redis, the statistics of commands come only on request. */
export function infoText(sections: Sections, asked: readonly string[]): string {
  const wanted = asked.length === 0 ? ["default"] : asked.map((name) => name.toLowerCase());
  const isWanted = (name: string) =>
    wanted.some(
      (each) => [name, "all", "everything"].includes(each) || (each === "default" && name !== "commandstats"),
    );
  return Object.entries(sections)
    .filter(([name]) => isWanted(name))
    .map(([name, lines]) =>
      [`# ${name.charAt(0).toUpperCase()}${name.slice(1)}`, ...lines(), ""].join("\r\n"),
    )
    .join("\r\n");
}
