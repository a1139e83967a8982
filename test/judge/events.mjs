/** The events that a history may have. The judge refuses to judge any other, since it would pass over what it doesn't know. */

/** @typedef {readonly [rule: string, isValid: (value: any) => boolean]} Form */

/** @type {Form} */
const text = ["text", (value) => typeof value === "string"];
/** @type {Form} */
const number = ["a number", (value) => typeof value === "number"];
/** @type {Form} */
const flag = ["true or false", (value) => typeof value === "boolean"];

/** @type {(form: Form) => Form} */
const optional = ([rule, isValid]) => [rule, (value) => value === undefined || isValid(value)];
/** @type {(form: Form) => Form} */
const listOf = ([rule, isValid]) => [
  `a list, each item ${rule}`,
  (value) => Array.isArray(value) && value.every(isValid),
];
/** @type {(...names: string[]) => Form} */
const oneOf = (...names) => [`one of ${names.join(", ")}`, (value) => names.includes(value)];
/** @type {(forms: Record<string, Form>) => Form} */
const objectOf = (forms) => [
  `an object with ${Object.entries(forms)
    .map(([name, [rule]]) => `${name} (${rule})`)
    .join(", ")}`,
  (value) =>
    typeof value === "object" &&
    value !== null &&
    Object.entries(forms).every(([name, [, isValid]]) => isValid(value[name])),
];

const texts = listOf(text);
const holders = listOf(["text or null", (value) => value === null || typeof value === "string"]);
const readiness = optional(objectOf({ ready: optional(flag), nodes: optional(flag), gauge: optional(flag) }));
const call = { client: text, op: text };
/** A misspelt promise would turn its check off. */
const promises = listOf([
  "a promise from S1 to S12, L1 to L7, R1 or R2",
  (value) => /^(?:S(?:[1-9]|1[0-2])|L[1-7]|R[12])$/.test(value),
]);
const conditions = "down,hung,empty,quarantined,cut off,slow,clock off,demoted,full,locked,stopped,blocked";

/**
 * By type, the fields beside `at`. Stored histories must keep their verdict: a new field is optional, and no type leaves.
 *
 * @type {Readonly<Record<string, Readonly<Record<string, Form>>>>}
 */
const EVENTS = {
  acquiring: { ...call, keys: texts, mustSucceed: flag, waitMs: optional(number) },
  acquired: {
    ...call,
    keys: texts,
    holder: text,
    fence: number,
    quorum: number,
    until: number,
    remainingMs: number,
    minValidityMs: number,
    ttlMs: optional(number),
    adopts: optional(text),
    semaphore: optional(objectOf({ key: text, permits: number })),
    shared: optional(texts),
  },
  "not-acquired": { ...call, code: text },
  shared: call,
  detached: call,
  extended: { ...call, startedAt: number, startedBy: number, until: number },
  shortened: { ...call, until: number },
  lost: { ...call, cause: text, until: number },
  asked: { ...call, isHeld: flag },
  releasing: { ...call, stepAt: optional(number) },
  released: { ...call, outcome: text },
  write: { op: text, key: text, fence: number, isStored: flag },
  counted: { ...call, key: text, read: number },
  "must-survive": call,
  crashed: { client: text },
  vote: {
    node: text,
    by: optional(number),
    request: oneOf("acquire", "extend", "release"),
    keys: texts,
    holder: text,
    isTopUp: optional(flag),
    isReclaim: optional(flag),
    vote: text,
    before: holders,
    after: holders,
  },
  "open-nodes": { op: text, open: number, quorum: number },
  "memory-lost": { node: text, silentUntil: number, mayExtend: optional(flag) },
  "left-behind": { node: text, key: text, holder: text },
  fault: { fault: text, target: text, isHarmless: optional(flag) },
  condition: { target: text, condition: oneOf(...conditions.split(",")), isOn: flag },
  pace: { nodes: texts, quorum: number, promptMs: number, returnMs: number, lockMs: number },
  healed: {},
  promised: { promises },
  steady: { isFit: flag, settleMs: number, returnMs: number, hidesFailovers: optional(flag) },
  probed: {
    client: text,
    age: oneOf("running", "idle", "new"),
    round: optional(number),
    startedAt: number,
    waitMs: optional(number),
    mustSucceed: flag,
    isGranted: flag,
    before: readiness,
    after: readiness,
  },
  told: { client: text, message: text, since: optional(number) },
  alarmed: { client: text, detail: text },
  repaired: { action: text },
};

/**
 * @param {import("./leases.mjs").Fact} fact
 * @returns {string | undefined} what is wrong with it
 */
export function faultOf(fact) {
  const forms = Object.hasOwn(EVENTS, fact.type) ? EVENTS[fact.type] : undefined;
  if (forms === undefined) return `has the unknown event type ${JSON.stringify(fact.type)}`;
  const [name, form] = Object.entries(forms).find(([field, [, isValid]]) => !isValid(fact[field])) ?? [];
  if (name === undefined) return undefined;
  return `has an event "${fact.type}" whose ${name} must be ${form?.[0]}, got ${JSON.stringify(fact[name]) ?? "none"}`;
}
