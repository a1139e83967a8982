/** The locker's warnings advise options as `createLocker` takes them. The command line and holdfast/redlock take them in other forms. */
import { VARIABLES } from "./variable-names.ts";

/** `value` is a JavaScript literal, or undefined if the message names only the option. */
export type Spelling = (option: string, value: string | undefined) => string;

/** Options of one word, such as `nodes`, can't be told from the prose around them. */
const NAMES = VARIABLES.map(([option]) => option).filter((option) => /[A-Z]/.test(option));

/** `restartGuard: "strict"`, `restartGuard "strict"` or `restartGuard`, but no part of a path or a host name. */
const OPTION = new RegExp(
  String.raw`(?<=^|[\s(])(${NAMES.join("|")})(?::? ("[\w-]+"|true|false))?(?=$|[\s,;)]|[.:](?:\s|$))`,
  "g",
);

export function respelled(message: string, spell: Spelling): string {
  return message.replace(OPTION, (_, option: string, value: string | undefined) => spell(option, value));
}

export const asVariable: Spelling = (option, value) => {
  const [, name = option] = VARIABLES.find(([each]) => each === option) ?? [];
  return value === undefined ? name : `${name}=${value.replaceAll('"', "")}`;
};
