/** Paths of the adapters and of the packages that `npm run chaos:libraries` installs. */
import { fileURLToPath } from "node:url";

/** Resolves from both the sources and build/. */
export const ROOT = fileURLToPath(
  new URL(import.meta.url.includes("/build/benchmarks/") ? "../../../" : "../../", import.meta.url),
);
export const INSTALLED = `${ROOT}build/adapters/`;
export const JAVA_CLASSES = `${INSTALLED}java/*:${INSTALLED}java/classes`;
