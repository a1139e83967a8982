/** What tests of behaviour may do to the core's stored data. */
import { commandThatEnds } from "../kernel/end-lock.ts";

/** Ends a key's lock on one server, behind its holder's back. Deleting the plain key would free nothing (T5). */
export async function endLockOn(
  node: { cli(command: string, ...args: string[]): Promise<unknown> },
  key: string,
): Promise<void> {
  await node.cli(...commandThatEnds(key));
}
