/** The locker of a command. */
import { type Environment, machine } from "../locker/environment.ts";
import { Locker } from "../locker/locker.ts";
import type { LockerOptions } from "../options/options.ts";
import { asVariable, respelled, type Spelling } from "../options/respelled.ts";
import { READER } from "./onlooker.ts";

/** Like `createLocker`, but its warnings name the options as a command line gives them. An onlooker's connections are named as such. */
export function openLocker(options: LockerOptions, isOnlooker: boolean = false): Locker {
  return lockerWith(isOnlooker ? { ...options, owner: READER } : options, {});
}

export function lockerWith(options: LockerOptions, more: Pick<Environment, "onInitDeclined">): Locker {
  const spell: Spelling = (option, value) => (option === "waitMs" ? "--wait" : asVariable(option, value));
  return new Locker(options, {
    ...machine,
    ...more,
    warn: (code, text) => machine.warn(code, respelled(text, spell)),
  });
}
