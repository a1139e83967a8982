/** The arguments that the calls of lockers, named locks and semaphores take. */
import { type CallForm, NO_ARGUMENTS } from "../call-forms.ts";

const NO_BODY = {
  reentrant: "only using and tryUsing share a lease",
  awaitRelease: "only using and tryUsing release by themselves",
};
const ONE_TRY = "it never waits for a held key; acquire and using do";
const NO_WAIT = {
  ...NO_BODY,
  waitMs: `${ONE_TRY}. Here it only limits the wait for servers`,
  retry: ONE_TRY,
};
const BY_TOKEN = "the token decides that";

type Forms<Name extends string> = Readonly<Record<Name, CallForm>>;
type Acquiring = "acquire" | "tryAcquire" | "attempt" | "using" | "tryUsing";

function acquiringForms(...first: string[]): Forms<Acquiring> {
  const takes = [...first, "options"];
  return {
    acquire: { takes, acquires: true, ignores: NO_BODY },
    tryAcquire: { takes, acquires: true, ignores: NO_WAIT },
    attempt: { takes, acquires: true, ignores: NO_WAIT },
    using: { takes: [...takes, "body"], acquires: true },
    tryUsing: { takes: [...takes, "body"], acquires: true, isStrict: true },
  };
}

export const NAMED_LOCK_FORMS: Forms<Acquiring | "inspect" | "isHeld"> = {
  ...acquiringForms(),
  inspect: NO_ARGUMENTS,
  isHeld: NO_ARGUMENTS,
};

export const SEMAPHORE_FORMS: Forms<Acquiring | "inspect"> = {
  ...NAMED_LOCK_FORMS,
  using: { ...NAMED_LOCK_FORMS.using, ignores: { reentrant: "a nested call takes another permit" } },
};

type LockerCall =
  | Acquiring
  | "adopt"
  | "oncePer"
  | "lead"
  | "computeOnce"
  | "semaphore"
  | "whenFree"
  | "watchLeader"
  | "verify"
  | "depth"
  | "leader"
  | "inspect"
  | "list"
  | "forceRelease"
  | "shardOf"
  | "workspace"
  | "init"
  | "ready"
  | "close"
  | "locks"
  | "leases"
  | "nodes";

/** `lock` has a check of its own (named-lock.ts). */
export const LOCKER_FORMS: Forms<LockerCall> = {
  ...acquiringForms("keys"),
  adopt: {
    takes: ["token", "options"],
    acquires: true,
    ignores: { ...NO_WAIT, shared: BY_TOKEN, note: BY_TOKEN, owner: BY_TOKEN },
  },
  oncePer: { takes: ["period", "key", "options", "body"], acquires: true, isStrict: true },
  lead: { takes: ["key", "options", "body"], acquires: true, isStrict: true },
  computeOnce: { takes: ["key", "options"] },
  semaphore: { takes: ["key", "options"] },
  whenFree: { takes: ["key", "options"] },
  watchLeader: { takes: ["key", "options"] },
  verify: { takes: ["token"] },
  depth: { takes: ["key"] },
  leader: { takes: ["key"] },
  inspect: { takes: ["key"] },
  list: { takes: ["options"] },
  forceRelease: { takes: ["lock"] },
  shardOf: { takes: ["key"] },
  workspace: { takes: ["name"] },
  init: { takes: ["options"] },
  ready: { takes: ["options"] },
  close: { takes: ["options"] },
  locks: NO_ARGUMENTS,
  leases: NO_ARGUMENTS,
  nodes: NO_ARGUMENTS,
};
