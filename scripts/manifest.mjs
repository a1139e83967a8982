// Writes the published package.json: no development fields, plus `repository` if the git remote is on a public host. `prepack`
// swaps it in, and `postpack` restores the original.
//
//   node scripts/manifest.mjs [--back]

import { spawnSync } from "node:child_process";
import { cpSync, existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";

const root = fileURLToPath(new URL("..", import.meta.url));
const file = join(root, "package.json");
const original = join(root, "build", "package.json");

/** The address of any other host may be private. */
const PUBLIC_HOSTS = new Set(["github.com", "gitlab.com", "codeberg.org", "bitbucket.org"]);

if (process.argv.includes("--back")) {
  renameSync(original, file);
} else {
  const manifest = { repository: repository(), ...JSON.parse(readFileSync(file, "utf8")) };
  for (const own of ["scripts", "devDependencies", "workspaces"]) delete manifest[own];
  mkdirSync(join(root, "build"), { recursive: true });
  // A newer timestamp would trigger another build.
  cpSync(file, original, { preserveTimestamps: true });
  writeFileSync(file, `${JSON.stringify(manifest, undefined, 2)}\n`);
}

function repository() {
  // Without its own .git, git would report the remote of an enclosing repository.
  if (!existsSync(join(root, ".git"))) return undefined;
  const { stdout } = spawnSync("git", ["remote", "get-url", "origin"], { cwd: root, encoding: "utf8" });
  const remote = (stdout ?? "").replace(/^(?:ssh:\/\/)?git@([^:/]+)[:/]/, "https://$1/");
  const address = URL.canParse(remote) ? new URL(remote) : undefined;
  if (address?.protocol !== "https:" || !PUBLIC_HOSTS.has(address.host)) return undefined;
  // Drops any credentials in the remote's URL.
  return {
    type: "git",
    url: `git+https://${address.host}${address.pathname.replace(/(?:\.git)?\/*$/, ".git")}`,
  };
}
