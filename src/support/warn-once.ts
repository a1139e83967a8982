/** Warnings that come once per process, since all its lockers have the same operator. */
import { warn } from "./callbacks.ts";

/** By code: the topics so far. */
const warned: Map<string, Set<string>> = new Map();

export function topicsOf(code: string): Set<string> {
  const topics = warned.get(code) ?? new Set();
  warned.set(code, topics);
  return topics;
}

export function warnOnce(code: string, message: string, topic = ""): void {
  if (topicsOf(code).has(topic)) return;
  topicsOf(code).add(topic);
  warn(message, code);
}
