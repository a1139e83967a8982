/** Lets a simulated server store the wait of G4, which uses plain commands. A restart or a flush doesn't remove it. */
import type { SimServer } from "../../../lab/sim/server.ts";

export interface StoredWait {
  value?: string | undefined;
  isRefused?: boolean;
}

export function storeWaits(server: SimServer): StoredWait {
  const wait: StoredWait = {};
  const execute = server.execute.bind(server);
  server.execute = (command, args) => {
    const [key, value, condition] = args;
    if (key !== "holdfast:node:{first-use}") return execute(command, args);
    if (wait.isRefused === true) return { error: "NOPERM No permissions to access a key" };
    if (command === "MGET") return { value: [wait.value ?? null] };
    if (command === "DEL") wait.value = undefined;
    else if (condition !== "NX" || wait.value === undefined) wait.value = String(value);
    return { value: null };
  };
  return wait;
}
