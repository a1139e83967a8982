/** GLIDE renames the server's error codes; the adapter restores them. */
import { expect, test } from "vitest";

import { valkeyGlide } from "../../src/integrations/clients/valkey-glide.ts";

const client = (message: string) => ({
  customCommand: () => Promise.reject(new Error(message)),
  updateConnectionPassword: () => Promise.resolve("OK"),
  close: () => {},
});

test.each([
  ["Moved", "MOVED"],
  ["Ask", "ASK"],
  ["TryAgain", "TRYAGAIN"],
  ["CrossSlot", "CROSSSLOT"],
  ["PermissionDenied", "NOPERM"],
])("maps the GLIDE error %s back to %s", async (word, code) => {
  const rest = "15227 127.0.0.1:39713";
  const GlideClient = class {
    static createClient() {
      return Promise.resolve(client(`An error was signalled by the server: - ${word}: ${rest}`));
    }
  };
  const node = valkeyGlide(GlideClient, { addresses: [{ host: "127.0.0.1" }] });
  const { signal } = new AbortController();
  const session = await node.open({ ended: () => {}, signal, connectTimeoutMs: 1_000 });
  await expect(session.send(["GET", "a"])).rejects.toThrow(`${code} ${rest}`);
});
