/** Finds out whether the user of `top` or `serve` may write. One that may not says nothing about the locks of others. */
import type { NodeInput } from "../../index.ts";
import { lacksRight } from "../../redis/connection.ts";
import { messageOf } from "../../text.ts";
import { createDirectClient } from "./node-client.ts";

/**
 * True if the server denies both SET and DEL. A user that may do one of them is a client that lacks a right, which a test lock should
 * report. Undefined if the server does not tell. `key` does not exist, so nothing changes.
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

/** Redis checks rights first, so any other error of its own, such as MOVED or OOM, means that the user has them. */
function isDenied(reply: Promise<unknown>): Promise<boolean> {
  return reply.then(
    () => false,
    (error: unknown) => {
      if (error instanceof Error && error.name === "ReplyError") return lacksRight(messageOf(error));
      throw error;
    },
  );
}
