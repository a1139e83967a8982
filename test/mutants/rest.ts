/** Bugs in options, redlock and the rest. */
import type { Mutant } from "./mutants.ts";

export const REST_MUTANTS: readonly Mutant[] = [
  {
    name: "options without a host are dialled at localhost",
    rule: "G2",
    file: "src/options/node-input.ts",
    find: 'if (Object.hasOwn(options, "host"))',
    replace: 'if (Object.hasOwn(options, "hosts"))',
  },
  {
    name: "Redis ends the locks, as its clock says",
    rule: "N10",
    file: "src/options/safety-terms.ts",
    find: "? 0 : fenceTtlMs,",
    replace: "? 0 : 0 * fenceTtlMs,",
  },
  {
    name: "an option has another name",
    rule: "released",
    file: "src/options/options.ts",
    find: "readonly lockDelayMs?: number | undefined;",
    replace: "readonly delayMs?: number | undefined;",
  },
  {
    name: "an option has another default",
    rule: "released",
    file: "src/options/settings.ts",
    find: 'flag("notify", given.notify, true)',
    replace: 'flag("notify", given.notify, false)',
  },
  {
    name: "a variable has another name",
    rule: "released",
    file: "src/options/variable-names.ts",
    find: '"_$&"',
    replace: '"$&"',
  },
  {
    name: "a class lacks a static property",
    rule: "released",
    file: "src/redlock/redlock.ts",
    find: "  static readonly LockError: typeof ExecutionError = ExecutionError;\n",
    replace: "",
  },
  {
    name: "the diagnostics channel has another name",
    rule: "released",
    file: "src/events.ts",
    find: 'export const CHANNEL_NAME = "holdfast";',
    replace: 'export const CHANNEL_NAME = "holdfast:events";',
  },
  {
    name: "an error has another code",
    rule: "released",
    file: "src/errors.ts",
    find: 'readonly code = "QUEUE_FULL" as const;',
    replace: 'readonly code = "QUEUE" as const;',
  },
];
