/** Every error has a code, and is recognized across copies, versions and realms. */
import { readFileSync } from "node:fs";
import { runInNewContext } from "node:vm";

import { expect, test, vi } from "vitest";

import {
  AcquireTimeoutError,
  ConfigError,
  createLocker,
  DeadlockError,
  HoldfastError,
  type HoldfastErrorCode,
  isHoldfastError,
  LeaseLostError,
  LockerClosedError,
  type LossCause,
  OptionRangeError,
  QueueFullError,
  QuorumUnreachableError,
  UpgradeError,
} from "../../src/index.ts";
import type { Fault } from "../../src/single/voter.ts";
import { ExecutionError, ResourceLockedError } from "../../src/integrations/redlock/index.ts";
import { failure } from "../harness/failure.ts";

/** One error of each code; a code that is missing here does not compile. */
const BY_CODE: Readonly<Record<HoldfastErrorCode, HoldfastError>> = {
  ACQUIRE_TIMEOUT: new AcquireTimeoutError({ keys: ["k"], nodes: [], attempts: 1, waitedMs: 1 }),
  DEADLOCK: new DeadlockError(["k", "l"], ["k"]),
  UPGRADE: new UpgradeError(["k", "l"], ["k"]),
  QUEUE_FULL: new QueueFullError(1),
  QUORUM_UNREACHABLE: new QuorumUnreachableError("k could not be acquired", 2, []),
  LEASE_LOST: new LeaseLostError({ keys: ["k"], fence: 1 }, "gone"),
  CONFIG_INVALID: new ConfigError("nodes must be given"),
  OPTION_RANGE: new OptionRangeError("ttlMs", "be more", 1),
  LOCKER_CLOSED: new LockerClosedError(),
  EXECUTION_FAILED: new ExecutionError("no quorum", []),
  RESOURCE_LOCKED: new ResourceLockedError("held"),
};
const ERRORS = Object.values(BY_CODE);

const page = readFileSync(new URL("../../docs/troubleshooting.md", import.meta.url), "utf8");

test.each(Object.entries(BY_CODE))(
  "error.help for %s links to its troubleshooting section",
  (code, error) => {
    expect(error.code).toBe(code);
    expect(error.help).toBe(`node_modules/holdfast/docs/troubleshooting.md#${code.toLowerCase()}`);
    const [, section = ""] = new RegExp(`^## ${code}\n(.*?)^## `, "ms").exec(page) ?? [];
    expect(section).toContain("**Fix.**");
    // redlock's users may compare the message of redlock.
    if (code !== "RESOURCE_LOCKED" && code !== "EXECUTION_FAILED")
      expect(error.message.endsWith(`code: ${code}`), error.message).toBe(true);
  },
);

test("appends the error code to a phrase, a question and a multi-line message", () => {
  const said = (text: string): string => new ConfigError(text).message;
  expect(said("no mode")).toBe("no mode; code: CONFIG_INVALID");
  expect(said("did you mean ttlMs?")).toBe("did you mean ttlMs? code: CONFIG_INVALID");
  expect(said("no mode:\n  none")).toBe("no mode:\n  none\ncode: CONFIG_INVALID");
});

const LOSS_CAUSES: Readonly<Record<LossCause, true>> = {
  expired: true,
  gone: true,
  "max-hold": true,
  closed: true,
  released: true,
};

test.each(Object.keys(LOSS_CAUSES) as LossCause[])(
  "the troubleshooting page quotes the message for the loss cause %s",
  (cause) => {
    const { message } = new LeaseLostError({ keys: ["k"], fence: 1 }, cause);
    const [, , , words = ""] = (
      page.split("\n").find((line) => line.startsWith(`| \`${cause}\``)) ?? ""
    ).split("`");
    expect(words).not.toBe("");
    expect(message).toContain(words);
  },
);

/** A `withheld` request is reported by its server's state. */
const FAULTS: Readonly<Record<Exclude<Fault["reason"], "withheld">, true>> = {
  timeout: true,
  unreachable: true,
  excluded: true,
  "not-admitted": true,
  replicas: true,
  error: true,
};
const REFUSALS = ["held", "clock", "unadmitted", "quarantined", "missing", "fence-ahead"];

test.each([...Object.keys(FAULTS), ...REFUSALS, "pending", "not-asked", "granted", "admitted"])(
  "the troubleshooting page explains the node reason %s",
  (reason) => {
    const [, rows = ""] = /^## Why a server didn't vote\n(.*?)^## /ms.exec(page) ?? [];
    expect(rows).toMatch(new RegExp(`^\\| [^|]*\`${reason}\``, "m"));
  },
);

test.each(ERRORS.map((error) => [error.name, error] as const))(
  "%s is a HoldfastError with a code",
  (_, error) => {
    expect(error).toBeInstanceOf(HoldfastError);
    expect(error).toBeInstanceOf(Error);
    expect(isHoldfastError(error)).toBe(true);
    expect(error.code).toMatch(/^[A-Z]+(_[A-Z]+)*$/);
  },
);

test("error codes are unique, and instanceof tells the subclasses apart", () => {
  expect(new Set(ERRORS.map(({ code }) => code)).size).toBe(ERRORS.length);
  expect(BY_CODE.ACQUIRE_TIMEOUT).toBeInstanceOf(AcquireTimeoutError);
  expect(BY_CODE.QUEUE_FULL).not.toBeInstanceOf(AcquireTimeoutError);
  expect(BY_CODE.OPTION_RANGE).toBeInstanceOf(RangeError);
  expect(BY_CODE.QUORUM_UNREACHABLE).toBeInstanceOf(AggregateError);
  class Mine extends ConfigError {}
  expect(new Mine("x")).toBeInstanceOf(Mine);
  expect(BY_CODE.CONFIG_INVALID).not.toBeInstanceOf(Mine);
});

test.each([
  ["a built-in error", new RangeError("x")],
  ["a plain error with a holdfast code", Object.assign(new Error("x"), { code: "ACQUIRE_TIMEOUT" })],
  ["undefined", undefined],
  ["null", null],
  ["a string", "ACQUIRE_TIMEOUT"],
  ["a function", () => {}],
])("%s is not a HoldfastError", (_, value) => {
  expect(isHoldfastError(value)).toBe(false);
  expect(value instanceof HoldfastError).toBe(false);
});

test("recognizes errors from another copy of the package", async () => {
  vi.resetModules();
  const other = await import("../../src/errors.ts");
  const foreign = new other.OptionRangeError("ttlMs", "be more", 1);
  expect(Object.getPrototypeOf(foreign)).not.toBe(OptionRangeError.prototype);
  expect(foreign).toBeInstanceOf(OptionRangeError);
  expect(foreign).not.toBeInstanceOf(ConfigError);
  expect(foreign).toBeInstanceOf(HoldfastError);
  expect(isHoldfastError(foreign)).toBe(true);
  expect(ERRORS[0]).toBeInstanceOf(other.HoldfastError);
});

test("recognizes errors from another realm", () => {
  const foreign: unknown = runInNewContext(
    `class E extends Error {}; Object.defineProperty(E.prototype, Symbol.for("holdfast.error"), { value: true }); new E()`,
  );
  expect(foreign).not.toBeInstanceOf(Error);
  expect(foreign).toBeInstanceOf(HoldfastError);
  expect(isHoldfastError(foreign)).toBe(true);
});

test("checking error.code narrows the error's type", async () => {
  await using locker = createLocker({ mode: "memory" });
  await using _lease = await locker.acquire("k");
  const error: unknown = await failure(locker.acquire("k", { waitMs: 0 }));
  if (!isHoldfastError(error) || error.code !== "ACQUIRE_TIMEOUT") throw error;
  expect(error.nodes).toHaveLength(1);
});
