/** Every library that has an adapter, here or in the package, with its command. Tests check that holdfast shares locks with each. */
import { existsSync, readFileSync } from "node:fs";

import type { Contestant } from "../../lab/chaos/compare/contestant.ts";
import { INSTALLED, JAVA_CLASSES, ROOT } from "./places.ts";
import { libraryContestant } from "../../lab/chaos/compare/contestants.ts";
import { type Documented, LIBRARIES } from "../../lab/chaos/compare/libraries.ts";

type Listed = Contestant & { readonly language: string };

const SOURCES = `${ROOT}benchmarks/chaos/adapters/`;
const ADAPTERS = {
  JavaScript: [process.execPath, `${INSTALLED}javascript/main.mjs`],
  Python: [`${INSTALLED}python/bin/python`, `${SOURCES}python/main.py`],
  Go: [`${INSTALLED}go/adapter`],
  Java: ["java", "-cp", JAVA_CLASSES, "Main"],
  Rust: [`${INSTALLED}rust/release/adapter`],
  PHP: ["php", `${SOURCES}php/main.php`],
};

const readme = readFileSync(`${ROOT}benchmarks/README.md`, "utf8").replaceAll(/ +/g, " ").split("\n");
const reasons = existsSync(`${INSTALLED}installed.json`)
  ? (JSON.parse(readFileSync(`${INSTALLED}installed.json`, "utf8")) as Record<string, string>)
  : {};

/** Why a language is not installed; undefined if it is. */
function missing(name: string): string | undefined {
  return (reasons[name] ?? "`npm run chaos:libraries` installs it") || undefined;
}

/** Settings and promises are written down once, as the two links in the library's row of the README. */
function documented(name: string, language: string): Documented {
  const row = readme.find((line) => line.startsWith(`| ${name} | ${language} |`)) ?? "";
  const links = /\[(.+)\]\((.+)\) \| \[(.+)\]\((.+)\)/.exec(row);
  if (links === null) throw new Error(`add the settings and the promise of ${name} to benchmarks/README.md`);
  const [, settings = "", settingsFrom = "", promise = "", promiseFrom = ""] = links;
  return { settings, settingsFrom, promise, promiseFrom };
}

function library(language: keyof typeof ADAPTERS, name: string, servers: Contestant["servers"]): Listed {
  return {
    name,
    language,
    servers,
    command: [...ADAPTERS[language], name],
    missing: missing(language.toLowerCase()),
    ...documented(name, language),
  };
}

export const CONTESTANTS: readonly Listed[] = [
  ...LIBRARIES.map((name) => ({ ...libraryContestant(name), language: "JavaScript" })),
  library("JavaScript", "verrou", 1),
  library("JavaScript", "ioredis-lock", 1),
  library("JavaScript", "simple-redis-mutex", 1),
  library("Python", "redis-py", 1),
  library("Python", "pottery", "any"),
  library("Python", "redlock-py", "any"),
  library("Python", "aioredlock", "any"),
  library("Go", "redsync", "any"),
  library("Go", "bsm/redislock", 1),
  library("Java", "Redisson RLock", 1),
  library("Java", "Redisson MultiLock", "any"),
  library("Java", "Redisson FencedLock", 1),
  library("Rust", "rslock", "any"),
  library("PHP", "Symfony Lock", "any"),
];
