/** With ioredis mocked project-wide, memory mode still works and a node that needs ioredis explains the problem. */
import { afterEach, describe, expect, test, vi } from "vitest";

afterEach(() => {
  vi.doUnmock("ioredis");
  vi.resetModules();
});

class Redis {
  on(): void {}
}
class RedisMock extends Redis {
  readonly options = { host: "localhost", port: 6379 };
}

const MOCKS: Readonly<Record<string, object>> = {
  "a factory with one class": { default: Redis, Redis },
  "ioredis-mock": { default: RedisMock, Redis: RedisMock },
  "an automatic mock": { default: vi.fn(), Redis: vi.fn(), Command: vi.fn(), Cluster: vi.fn() },
  "an empty module": { default: undefined, Redis: undefined, Command: undefined },
};

describe.each(Object.entries(MOCKS))("with ioredis mocked by %s", (_, mock) => {
  test("with ioredis mocked, memory mode and holdfast/testing work, and single mode explains the problem", async () => {
    vi.resetModules();
    vi.doMock("ioredis", () => mock);
    const { createLocker } = await import("../../src/index.ts");
    const { createTestLocker } = await import("../../src/integrations/testing/index.ts");
    for (const make of [createTestLocker, () => createLocker({ mode: "memory" })]) {
      await using locker = make();
      expect(await locker.using("k", () => "works")).toBe("works");
    }
    expect(() => createLocker({ mode: "single", nodes: [{ host: "127.0.0.1", port: 1 }] })).toThrow(
      /ioredis is replaced by a mock here.*holdfast\/testing; code: CONFIG_INVALID/,
    );
  });
});
