// `npm run chaos:libraries`: installs the library versions pinned in ./adapters into build/adapters; Debian packages go to the
// system. Tests skip a library that failed to install, and give the reason. `-- python go` installs only those.
import { spawnSync } from "node:child_process";
import { cpSync, existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import process from "node:process";
import { fileURLToPath } from "node:url";

const sources = fileURLToPath(new URL("adapters/", import.meta.url));
const target = fileURLToPath(new URL("../../build/adapters/", import.meta.url));
const record = `${target}installed.json`;
const REASON_CHARACTERS = 200;

/** @type {Record<string, () => void>} */
const INSTALLERS = {
  javascript() {
    cpSync(`${sources}javascript`, `${target}javascript`, { recursive: true });
    // ioredis-lock and verrou need different major versions of ioredis, so one is aliased.
    run(`${target}javascript`, "npm", "install", "--no-audit", "--no-fund", "--legacy-peer-deps");
  },
  python() {
    run(sources, "python3", "-m", "venv", `${target}python`);
    run(sources, `${target}python/bin/pip`, "install", "--quiet", "-r", "python/requirements.txt");
  },
  php() {
    const needs =
      'class_exists("Redis") && (include "Symfony/Component/Lock/autoload.php") !== false or exit(1);';
    if (works("php", "-r", needs)) return;
    if (!works("apt-get", "--version") || process.getuid?.() !== 0)
      throw new Error("Debian's packages php-cli, php-redis and php-symfony-lock are needed");
    run(
      sources,
      "apt-get",
      "install",
      "-y",
      "--no-install-recommends",
      "php-cli",
      "php-redis",
      "php-symfony-lock",
    );
  },
  go() {
    run(`${sources}go`, "go", "build", "-o", `${target}go/adapter`, ".");
  },
  java() {
    const folder = `${target}java`;
    const copy = ["dependency:copy-dependencies", "-DincludeScope=runtime", `-DoutputDirectory=${folder}`];
    run(`${sources}java`, "mvn", "-q", "-B", ...copy);
    run(
      `${sources}java`,
      "javac",
      "--release=25",
      "-d",
      `${folder}/classes`,
      "-cp",
      `${folder}/*`,
      "-sourcepath",
      ".",
      "Main.java",
    );
  },
  rust() {
    run(`${sources}rust`, "cargo", "build", "--release", "--locked", "--target-dir", `${target}rust`);
  },
};

const wanted = process.argv.slice(2);
const unknown = wanted.find((language) => !(language in INSTALLERS));
if (unknown !== undefined) {
  console.error(`there is no ${unknown}; there are ${Object.keys(INSTALLERS).join(", ")}`);
  process.exit(2);
}
mkdirSync(target, { recursive: true });
/** @type {Record<string, string>} For each language: empty, or why it is not there. */
const reasons = existsSync(record) ? JSON.parse(readFileSync(record, "utf8")) : {};
for (const [language, install] of Object.entries(INSTALLERS)) {
  if (wanted.length > 0 && !wanted.includes(language)) continue;
  console.log(`${language} …`);
  try {
    install();
    reasons[language] = "";
  } catch (error) {
    reasons[language] = error instanceof Error ? error.message : String(error);
  }
  console.log(`${language}: ${reasons[language] || "installed"}`);
  writeFileSync(record, `${JSON.stringify(reasons, undefined, 2)}\n`);
}

/**
 * @param {string} folder
 * @param {string} program
 * @param {string[]} args
 */
function run(folder, program, ...args) {
  const { status, error, stderr, stdout } = spawnSync(program, args, { cwd: folder, encoding: "utf8" });
  if (error !== undefined) throw new Error(`${program} cannot be started`);
  const said = (stderr.trim() || stdout.trim()).split("\n").at(-1) ?? "";
  if (status !== 0) throw new Error(`${program} failed: ${said.slice(0, REASON_CHARACTERS)}`);
}

/**
 * @param {string} program
 * @param {string[]} args
 */
function works(program, ...args) {
  return spawnSync(program, args, { stdio: "ignore" }).status === 0;
}
