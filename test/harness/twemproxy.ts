/** A real twemproxy, whose program is called nutcracker. */
import { spawn, spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";

import { killWhenWeExit } from "../../lab/chaos/machine/mortality.ts";
import { freePort } from "../../lab/chaos/machine/ports.ts";
import { makeScratch } from "../../lab/chaos/machine/scratch.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import type { CleanUp } from "./clean-up.ts";

const HOST = "127.0.0.1";

export const hasTwemproxy: boolean = spawnSync("nutcracker", ["--version"]).error === undefined;

/** Resolves to the port of a proxy for the server at `serverPort`, once it listens. */
export async function startTwemproxy(cleanUp: CleanUp, serverPort: number): Promise<number> {
  const [port, statsPort] = [await freePort(), await freePort()];
  const { folder, remove } = makeScratch("twemproxy");
  const file = join(folder, "pools.yml");
  writeFileSync(
    file,
    `a:\n  listen: ${HOST}:${port}\n  redis: true\n  servers:\n   - ${HOST}:${serverPort}:1\n`,
  );
  const child = spawn("nutcracker", ["-c", file, "-a", HOST, "-s", String(statsPort)], { stdio: "ignore" });
  killWhenWeExit(child);
  cleanUp(() => (child.kill("SIGKILL"), remove()));
  await waitFor(() => accepts(port), { what: "twemproxy listens" });
  return port;
}

function accepts(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(port, HOST, () => resolve(socket.destroy().destroyed)).on("error", () =>
      resolve(false),
    );
  });
}
