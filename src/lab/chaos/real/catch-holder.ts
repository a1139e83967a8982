/** The referee's side of the trap that freezes a client in a hold. */
import { caughtClient, clearTrap, setTrap } from "../client/trap.ts";
import type { Catch, World } from "../world.ts";

const LOOK_MS = 5;

export function catchHolder(world: World, folder: string, share: number): Catch {
  let [client, isOver] = [undefined as string | undefined, false];
  const note = (isOn: boolean) => client && world.journal.condition(world.now(), client, "blocked", isOn);
  const look = async (): Promise<number> => {
    while (!isOver && (client = caughtClient(folder)) === undefined) await world.sleep(LOOK_MS);
    note(!isOver);
    return world.clients.indexOf(client ?? "") + 1;
  };
  setTrap(folder, share);
  return {
    caught: look(),
    release() {
      isOver = true;
      clearTrap(folder);
      note(false);
    },
  };
}
