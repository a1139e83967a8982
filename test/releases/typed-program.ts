/**
 * Generates a program that uses every type, option and property of a release. Each line checks one of them against today's
 * declarations: inputs must still be accepted, and outputs must keep their types.
 */

/** The output of names.mjs: by entry, then by type, with the property names in one string. */
export type Names = Readonly<Record<string, EntryNames>>;

interface EntryNames {
  readonly file: string;
  readonly values: readonly string[];
  readonly types: Readonly<Record<string, string | Readonly<Record<string, string>>>>;
}

interface Line {
  readonly promise: string;
  readonly code: string;
}

/** The simulation returns this type, although its name matches `GIVEN`. */
const GOT = /^Client$/;
/** Input types, which programs construct. All others are outputs. */
const GIVEN =
  /(Options|Sources|Input|Adapter|Session|Client|Cluster|Credentials|Strategy|Retry|Function|Observer|Settings|Configuration|ClientClass|Callback|Token|Refusal|Weather|Disk|Plan|Scenario|Work|Step|Cue|Fault|Expectation|Outcome|ReportAbout|CommandOutput)$/;
/** Types that are both input and output. */
const ALSO_GOT = /(Token|Client|Scenario)$/;

const HELPERS = `declare function it<T>(): T;
declare function as<T>(value: T): void;
declare function part<T>(value: Partial<T>): void;
declare function none<T extends never>(): T;
export type Needed<T> = { [Name in keyof T]-?: {} extends Pick<T, Name> ? never : Name }[keyof T];
export type Statics<T> = { [Name in keyof T]: T[Name] };
`;

/** The lines of one entry. `classes`: the types that no program can implement. */
export function linesOf(entry: string, { values, types }: EntryNames, classes: ReadonlySet<string>): Line[] {
  const isImplemented = (name: string, properties: unknown) =>
    typeof properties === "string" && properties !== "" && !classes.has(name);
  const package_ = entry.replace(/^\./, "holdfast");
  const promised = (what: string, code: string): Line => ({ promise: `${package_}: ${what}`, code });
  return [
    ...values.map((value) => {
      const [name = "", ...isNotMade] = value.split(" ");
      const type = `typeof Released.${name}`;
      return promised(name, `as<${isNotMade.length > 0 ? `Statics<${type}>` : type}>(Today.${name});`);
    }),
    ...Object.entries(types).flatMap(([name, properties]) =>
      [...linesOfType(name, properties), ...(isImplemented(name, properties) ? [ofItsOwn(name)] : [])].map(
        ({ promise, code }) => promised(promise, code),
      ),
    ),
  ];
}

/** A program's own implementation, such as a test double, has only the members that the release required. */
function ofItsOwn(name: string): Line {
  return {
    promise: `${name} of a program's own`,
    code: `none<Exclude<Needed<Today.${name}>, keyof Released.${name}>>();`,
  };
}

function linesOfType(name: string, properties: string | Readonly<Record<string, string>>): Line[] {
  const isGiven = isGivenType(name);
  const [from, to] = isGiven ? ["Released", "Today"] : ["Today", "Released"];
  const whole = { promise: name, code: `as<${to}.${name}>(it<${from}.${name}>());` };
  const kinds = typeof properties === "string" ? { "": properties } : properties;
  const each = Object.entries(kinds).flatMap(([kind, names]) =>
    names
      .split(" ")
      .filter((property) => property !== "")
      .flatMap((property) => linesOfProperty(name, kind, property)),
  );
  return [...each, whole];
}

function linesOfProperty(name: string, kind: string, property: string): Line[] {
  const promise = kind === "" ? `${name}.${property}` : `${name} (${kind}).${property}`;
  const [tag = "", value = ""] = kind.split("=");
  const of = (module: string) =>
    kind === "" ? `${module}.${name}` : `Extract<${module}.${name}, { ${tag}: ${JSON.stringify(value)} }>`;
  const gives = `part<${of("Today")}>({ ${property}: it<Required<${of("Released")}>>().${property} });`;
  const gets = `as<${of("Released")}["${property}"]>(it<${of("Today")}>().${property});`;
  if (!isGivenType(name)) return [{ promise, code: gets }];
  return [{ promise, code: gives }, ...(ALSO_GOT.test(bare(name)) ? [{ promise, code: gets }] : [])];
}

function isGivenType(name: string): boolean {
  return GIVEN.test(bare(name)) && !GOT.test(name);
}

/** Strips type parameters. */
function bare(name: string): string {
  return name.replace(/<.*/, "");
}

export function programOf(lines: readonly Line[], released: string, today: string): string {
  const imports = `import * as Released from ${JSON.stringify(released)}; import * as Today from ${JSON.stringify(today)};\n`;
  return imports + HELPERS + lines.map(({ code }) => code).join("\n");
}

/** The number of lines before the first check. */
export const LINES_BEFORE: number = HELPERS.split("\n").length;
