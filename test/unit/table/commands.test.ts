import { readFileSync } from "node:fs";

import { expect, test } from "vitest";

import { LUA } from "../../../src/table/script.ts";

test("the manual's ACL user may run every command of the script", () => {
  const [rule = ""] = /^ACL SETUSER[^`]+/m.exec(readFileSync("docs/operations.md", "utf8")) ?? [];
  const used = [...LUA.matchAll(/\b(?:call|try|in_parts)\(\s*'(\w+)'/g)].map(([, name = ""]) =>
    name.toLowerCase(),
  );
  expect(used).toContain("hmget");
  expect(used.filter((name) => !rule.split(/\s+/).includes(`+${name}`))).toEqual([]);
});
