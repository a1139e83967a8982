/** scripts/setup.mjs in a copy of the scripts. Shell scripts on a PATH of their own stand in for npm, apt, conda and Redis. */
import { spawnSync } from "node:child_process";
import { cpSync, existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { fileURLToPath } from "node:url";

import { beforeEach, expect, test } from "vitest";

import { makeScratch } from "../../lab/chaos/machine/scratch.ts";
import { onWindows, skipFor } from "../harness/system.ts";

const root = fileURLToPath(new URL("../..", import.meta.url));

/** What npm writes last. */
const INSTALL = `mkdir -p node_modules && echo '{ "packages": {} }' >node_modules/.package-lock.json`;

let folder: string;
const at = (...path: string[]): string => join(folder, ...path);

beforeEach(() => {
  skipFor(onWindows);
  const scratch = makeScratch("setup");
  folder = scratch.folder;
  for (const part of ["scripts", "package.json", "package-lock.json"])
    cpSync(join(root, part), at("my clone", part), { recursive: true });
  mkdirSync(at("bin"));
  standIn("npm", INSTALL);
  return scratch.remove;
});

/** Logs its call, then runs `script` with the usual tools. */
function standIn(name: string, script: string): void {
  const lines = ["#!/bin/sh", "PATH=/usr/bin:/bin", `echo "${name} $*" >>"${at("calls")}"`, script];
  writeFileSync(at("bin", name), `${lines.join("\n")}\n`, { mode: 0o755 });
}

/** Shell commands that write a server into the folder "$to". It prints the path of its libraries. */
const WRITE_SERVER = `mkdir -p "$to" && printf '#!/bin/sh\\necho "$1 $LD_LIBRARY_PATH"\\n' >"$to/redis-server" && chmod +x "$to/redis-server"`;

/** `condition` is a shell command that must succeed for a download. */
function standInApt(condition = "true"): void {
  const archives = `$(sed -n 's/^Dir::Cache::Archives "\\(.*\\)";$/\\1/p' "$2")`;
  standIn(
    "apt-get",
    `case "$*" in *--download-only*) ${condition} || exit 100; : >"${archives}/redis.deb";; esac`,
  );
  standIn("dpkg-deb", `to="$3/usr/bin"; ${WRITE_SERVER}; mkdir -p "$3/usr/lib/x86_64-linux-gnu"`);
}

function setup(
  flags: readonly string[] = [],
  env: Record<string, string> = {},
  node: readonly string[] = [],
) {
  const { status, stdout, stderr } = spawnSync(process.execPath, [...node, "scripts/setup.mjs", ...flags], {
    cwd: at("my clone"),
    env: { PATH: at("bin"), ...env },
    encoding: "utf8",
  });
  const calls = existsSync(at("calls")) ? readFileSync(at("calls"), "utf8").trimEnd().split("\n") : [];
  return { status, said: stdout + stderr, calls };
}

/** Runs the server as an npm script would find it. */
function serverOf(clone: string): string | undefined {
  const env = { PATH: [at(clone, "node_modules", ".bin"), at("bin")].join(delimiter) };
  return spawnSync("redis-server", ["--version"], { env, encoding: "utf8" }).stdout?.trim();
}

test("stops with advice if no server can be had", () => {
  expect(setup()).toEqual({
    status: 1,
    said: expect.stringContaining("brew install redis") as string,
    calls: [],
  });
});

test.each(["--optional", "--demo"])(
  "with %s, says that it has no server and installs the packages",
  (flag) => {
    const { status, said, calls } = setup(["--quiet", flag]);
    expect([status, calls]).toEqual([0, [expect.stringMatching(/^npm install /)]]);
    expect(said).toContain("found neither redis-server nor valkey-server, and goes on without them");
  },
);

test("stops at a wrong HOLDFAST_REDIS_SERVER even with --optional", () => {
  const { status, said } = setup(["--optional"], { HOLDFAST_REDIS_SERVER: at("nothing") });
  expect([status, said]).toEqual([1, expect.stringContaining("is not an executable file")]);
});

test("stops if npm exits with 0 but has installed nothing", () => {
  standIn("npm", "echo 'npm error Exit handler never called!' >&2");
  const { status, said } = setup(["--optional"]);
  expect([status, said]).toEqual([1, expect.stringContaining("npm could not install the packages")]);
});

test("downloads nothing if a server is on the PATH", () => {
  standInApt();
  standIn("valkey-server", "");
  expect(setup()).toMatchObject({ status: 0, calls: [expect.stringMatching(/^npm install /)] });
});

test("unpacks apt's packages once, and the server finds its libraries after the clone has moved", () => {
  standInApt();
  expect(setup().status).toBe(0);
  expect(setup().calls.filter((call) => call.startsWith("apt-get"))).toHaveLength(1);
  renameSync(at("my clone"), at("moved"));
  expect(serverOf("moved")).toBe(
    `--version ${at("moved")}/node_modules/.bin/../.redis/usr/lib/x86_64-linux-gnu`,
  );
});

test("updates package lists of its own if the system's lists don't have the server", () => {
  standInApt(`grep -q "Dir::State::Lists=.* update$" "${at("calls")}"`);
  const { status, calls } = setup();
  expect([status, ...calls.slice(1, 3)]).toEqual([
    0,
    expect.stringMatching(/Dir::State::Lists=.* update$/),
    expect.stringMatching(/Dir::State::Lists=.* install --download-only /),
  ]);
  expect(serverOf("my clone")).toContain("--version");
});

test("falls back to conda-forge, and says why apt failed", () => {
  standInApt("! echo 'E: Unable to locate package' >&2");
  standIn("micromamba", `to="$4/bin"; ${WRITE_SERVER}`);
  const { status, said } = setup();
  expect([status, said]).toEqual([0, expect.stringContaining("E: Unable to locate package")]);
  expect(serverOf("my clone")).toBe("--version");
});

test("keeps no server that doesn't start", () => {
  standInApt();
  standIn("dpkg-deb", 'mkdir -p "$3/usr/bin"');
  const { status, said } = setup(["--optional"]);
  expect([status, said]).toEqual([0, expect.stringContaining("apt-get brought no working server")]);
  expect(serverOf("my clone")).toBeUndefined();
});

test("on Windows, starts npm through the shell and tries no download", () => {
  standInApt();
  standIn("cmd.exe", INSTALL);
  writeFileSync(at("windows.cjs"), 'Object.defineProperty(process, "platform", { value: "win32" });');
  const { status, said, calls } = setup(["--optional"], {}, ["--require", at("windows.cjs")]);
  expect([status, calls]).toEqual([0, [expect.stringMatching(/^cmd\.exe .*npm "install"/)]]);
  expect(said).toContain("WSL");
});
