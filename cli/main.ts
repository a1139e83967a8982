#!/usr/bin/env node
/** The entry point. scripts/build.mjs copies this file without compiling it, so it must have no type annotations. */
import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";

import { holdfast } from "./holdfast.ts";

const manifest = fileURLToPath(import.meta.resolve("holdfast/package.json"));
process.exitCode = await holdfast(process.argv.slice(2), JSON.parse(readFileSync(manifest, "utf8")));
