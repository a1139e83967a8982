const URL_WITH_LOGIN = /:\/\/.*@|password=/is;
const SECRET_FLAGS = ["--token", "--header"];

/** Overwrites this process's arguments in the process list, where every user can read them, if one of them holds a secret. */
export function hideSecrets(): void {
  const args = process.argv.slice(2);
  const isSecret = (word: string, index: number): boolean =>
    URL_WITH_LOGIN.test(word) ||
    SECRET_FLAGS.some((flag) => args[index - 1] === flag || word.startsWith(`${flag}=`));
  if (args.some(isSecret))
    process.title = ["holdfast", ...args.map((word, index) => (isSecret(word, index) ? "***" : word))].join(
      " ",
    );
}
