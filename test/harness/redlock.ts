import type Redlock from "../../src/integrations/redlock/index.ts";

type Settings = ConstructorParameters<typeof Redlock>[1];

/** Settings of holdfast/redlock for a test on several new servers, whose first lock would otherwise wait for 60 s. */
export function onNewServers(servers: readonly unknown[], settings: Settings): Settings {
  if (servers.length === 1) return settings;
  return { ...settings, holdfast: { restartGuard: "first-use", ...settings?.holdfast } };
}
