/** The programs in the manual of a checkout, and servers to run them on. */
import { readFileSync } from "node:fs";
import { join } from "node:path";

import { startRedisCluster } from "../../lab/chaos/servers/redis-cluster.ts";
import { filesIn } from "../../scripts/sources.mjs";
import { startFleet } from "./fleet.ts";
import { runModules, runProgram, runScript } from "./program.ts";

export interface Snippet {
  readonly name: string;
  readonly language: "js" | "ts";
  readonly code: string;
}

/** The text of each page, by its path. docs/api is generated. */
export function pagesOf(checkout: string): (readonly [path: string, text: string])[] {
  const docs = filesIn("docs", ".md", checkout).filter((path) => !path.startsWith("docs/api/"));
  return ["README.md", ...docs].map((path) => [path, readFileSync(join(checkout, path), "utf8")]);
}

export function snippetsOf(checkout: string, language: Snippet["language"]): Snippet[] {
  return pagesOf(checkout).flatMap(([path, text]) =>
    [...text.matchAll(new RegExp(`\`\`\`${language}\n(.*?)\`\`\``, "gs"))].map(([, code = ""], index) => ({
      name: `${path}, ${language} ${index + 1}`,
      language,
      code,
    })),
  );
}

export async function typeCheck(modules: Readonly<Record<string, string>>): Promise<void> {
  // Exits before the modules run.
  await runModules({ exit: "process.exit();", ...modules });
}

/** Ends TypeScript snippets that leave their locker open. JavaScript snippets must end by themselves. */
const END = "\nsetTimeout(() => process.exit(), 0);\n";

export async function startManualServers() {
  // Clients of one server and of a quorum that includes it would refuse each other (C10).
  const [single, quorum, cluster] = await Promise.all([
    startFleet(1),
    startFleet(3),
    startRedisCluster({ replicas: 0 }),
  ]);
  const addresses = [
    ["redis://localhost:6379", single.urls[0] ?? ""] as const,
    ['["redis://10.0.0.1:6379"]', JSON.stringify(single.urls)] as const,
    ['host: "localhost", port: 6379', `host: "127.0.0.1", port: ${single.nodes[0]?.port}`] as const,
    ...quorum.urls.map((url, index) => [`redis://10.0.0.${index + 1}:6379`, url] as const),
    ...cluster.urls.map((url, index) => [`redis://10.1.0.${index + 1}:6379`, url] as const),
  ];
  return {
    urls: quorum.urls,
    /** Runs it as printed, but with the addresses of these servers. */
    run({ language, code }: Snippet): Promise<string> {
      const local = addresses.reduce((text, [address, url]) => text.replaceAll(address, url), code);
      // node:test keeps running after the module has been evaluated.
      return language === "js"
        ? runScript(local)
        : runProgram(local + (code.includes('"node:test"') ? "" : END));
    },
    stop: () => Promise.all([single.stop(), quorum.stop(), cluster.stop()]),
  };
}

export type ManualServers = Awaited<ReturnType<typeof startManualServers>>;
