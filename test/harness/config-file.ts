/** Why `loadConfig` refuses a file. */
import { expect } from "vitest";

import { ConfigError, loadConfig } from "../../src/index.ts";

export function refusalOf(file: string): string {
  try {
    loadConfig({ file, env: {} });
  } catch (error) {
    expect(error).toBeInstanceOf(ConfigError);
    return (error as ConfigError).message;
  }
  throw new Error("the file was accepted");
}
