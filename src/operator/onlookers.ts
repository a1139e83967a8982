/** The owner of commands that take no user's lock, which shows in the names of their connections. */
export const READER = "holdfast-cli/reader";
