import { vi } from "vitest";

import { topicsOf } from "../../../src/support/warn-once.ts";

/** The result of a call, and the warnings with this code that it gives in a new process. */
export function withWarnings<T>(code: string, call: () => T): { result: T; warnings: string[] } {
  using emitted = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
  topicsOf(code).clear();
  return { result: call(), warnings: emitted.mock.calls.map(([message]) => String(message)) };
}
