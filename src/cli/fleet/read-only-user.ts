/** Finds out whether the Redis user of `top` or `serve` is read-only. Its test locks would fail although other clients can lock. */
import type { NodeInput } from "../../index.ts";
import { lacksRight } from "../../redis/connection.ts";
import { messageOf } from "../../text.ts";
import { createDirectClient } from "./node-client.ts";

/**
 * True if the server denies both SET and DEL; undefined if it cannot be asked. A user that may run only one of them is a
 * misconfigured client, which the test lock should report. `key` does not exist, so the check changes nothing.
 */
export async function isReadOnlyUser(input: NodeInput, key: string): Promise<boolean | undefined> {
  const client = createDirectClient(input, { enableReadyCheck: false }).on("error", () => {});
  try {
    await client.connect();
    return (await isDenied(client.set(key, "", "XX"))) && (await isDenied(client.del(key)));
  } catch {
    return undefined;
  } finally {
    client.disconnect();
  }
}

/** Redis checks permissions first, so any other error reply, such as MOVED or OOM, means that the user has them. */
function isDenied(reply: Promise<unknown>): Promise<boolean> {
  return reply.then(
    () => false,
    (error: unknown) => {
      if (error instanceof Error && error.name === "ReplyError") return lacksRight(messageOf(error));
      throw error;
    },
  );
}
