/** The modules of today's code, and the same modules of a released build. */
import { type Release, releasedModule } from "../released.ts";

/** By their paths in a release's `dist/`. Internal modules are loaded only to read the defaults. */
const MODULES = {
  index: () => import("../../../src/index.ts"),
  "redlock/index": () => import("../../../src/integrations/redlock/index.ts"),
  "redlock/settings": () => import("../../../src/integrations/redlock/settings.ts"),
  "testing/index": () => import("../../../src/integrations/testing/index.ts"),
  "observe/prometheus": () => import("../../../src/observe/prometheus.ts"),
  "observe/opentelemetry": () => import("../../../src/observe/opentelemetry.ts"),
  "options/settings": () => import("../../../src/options/settings.ts"),
  "options/call-options": () => import("../../../src/options/call-options.ts"),
};

type Loaded = { readonly [file in keyof typeof MODULES]: Awaited<ReturnType<(typeof MODULES)[file]>> };

/** `name` keeps the keys of the two builds apart. */
export interface Build extends Loaded {
  readonly name: string;
}

export async function todaysBuild(): Promise<Build> {
  return loaded("today", (file) => MODULES[file]());
}

export async function releasedBuild(release: Release): Promise<Build> {
  return loaded(release, (file) => releasedModule(release, `${file}.js`));
}

async function loaded(name: string, load: (file: keyof typeof MODULES) => Promise<unknown>): Promise<Build> {
  const files = Object.keys(MODULES) as (keyof typeof MODULES)[];
  const modules = await Promise.all(files.map(async (file) => [file, await load(file)] as const));
  return { name, ...(Object.fromEntries(modules) as unknown as Loaded) };
}
