/** What `holdfast doctor --json` reports. */
import { runCli } from "./cli.ts";

export interface Finding {
  readonly node: string;
  readonly check: string;
  readonly verdict: "good" | "warning" | "bad";
  readonly detail: string;
  readonly advice?: string;
}

/** What doctor says of each node's admission: since when it votes, whether it was declared new, and its longest recent ttl. */
export async function admissions(
  flags: readonly string[],
  env: Record<string, string> = {},
): Promise<Finding[]> {
  const { out } = await runCli(["doctor", "--json", ...flags], env);
  const { shards } = JSON.parse(out) as { shards: { findings: Finding[] }[] };
  return shards.flatMap(({ findings }) => findings.filter(({ check }) => check === "admission"));
}

/** The longest ttl that a quarantine of these nodes would wait out. */
export async function longestRecentTtlMs(urls: readonly string[]): Promise<number> {
  const found = await admissions(["--nodes", urls.join()]);
  return Math.max(...found.map(({ detail }) => Number(/longest recent ttl (\d+) ms/.exec(detail)?.[1] ?? 0)));
}
