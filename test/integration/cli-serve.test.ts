/** `holdfast serve` and its access control, with real processes, servers and a browser. */
import { request } from "node:http";

import { type Browser, chromium } from "playwright-core";
import { afterAll, beforeAll, describe, expect, test } from "vitest";

import { onPath } from "../../lab/chaos/machine/on-path.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { createLocker } from "../../src/index.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { runCli, type RunningCli, startCli } from "../harness/cli.ts";
import { startFleet, untilOnAllNodes } from "../harness/fleet.ts";
import { endLockOn } from "../harness/end-lock.ts";

const cleanUp = afterEachTest();
const TOKEN = "correct-horse-battery";

async function fleet() {
  const cluster = await startFleet(3);
  cleanUp(() => cluster.stop());
  const locker = createLocker({ mode: "quorum", nodes: cluster.urls, owner: "web-3:812", ttlMs: 60_000 });
  cleanUp(() => locker.close({ withinMs: 0 }));
  await locker.ready();
  return { cluster, locker };
}

async function serve(nodes: readonly string[], ...args: string[]): Promise<{ cli: RunningCli; url: string }> {
  const env = { HOLDFAST_NODES: nodes.join(",") };
  const cli = startCli(cleanUp, ["serve", "--port", "0", "--every", "200ms", ...args], env);
  await waitFor(() => cli.out.includes("\n"), { what: "it listens" });
  return { cli, url: cli.out.trim() };
}

interface Answer {
  readonly status: number;
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
  readonly body: string;
}

function get(url: string, headers: Readonly<Record<string, string>> = {}, method = "GET"): Promise<Answer> {
  return new Promise((resolve, reject) => {
    const sent = request(url, { headers, method, agent: false }, (response) => {
      let body = "";
      response.setEncoding("utf8").on("data", (part: string) => (body += part));
      response.on("end", () =>
        resolve({ status: response.statusCode ?? 0, headers: response.headers, body }),
      );
    });
    sent.on("error", reject).end();
  });
}

async function seen(
  url: string,
  path: string,
  headers: Readonly<Record<string, string>> = {},
): Promise<Answer> {
  let answer = await get(url + path, headers);
  await waitFor(async () => (answer = await get(url + path, headers)).status === 200, { what: path });
  return answer;
}

test("serve exposes locks as JSON and node health as metrics, and exits on Ctrl-C", async () => {
  const { cluster, locker } = await fleet();
  const lease = await locker.acquire('odd "key"\n');
  const { cli, url } = await serve(cluster.urls);
  await waitFor(async () => (await seen(url, "fleet.json")).body.includes('"complete":true'), {
    what: "the scan ends",
  });
  const json = JSON.parse((await seen(url, "fleet.json")).body) as { locks: unknown[] };
  expect(json).toMatchObject({ complete: true, locks: [{ holder: lease.holder, fence: lease.fence }] });
  const { body, headers } = await seen(url, "metrics");
  expect(headers["content-type"]).toContain("version=0.0.4");
  expect(body).toMatch(/^holdfast_fleet_locks\{state="held"\} 1$/m);
  expect(body).toMatch(/^holdfast_fleet_quorum 1$/m);
  expect(body.match(/^holdfast_fleet_node_up\{node="127\.0\.0\.1:\d+"\} 1$/gm)).toHaveLength(3);
  // Every line is valid Prometheus text, and none names a key.
  for (const line of body.trimEnd().split("\n"))
    expect(line).toMatch(/^(# (HELP|TYPE) \w+ .+|\w+(\{(\w+="[^"]*",?)+\})? [\d.e+-]+)$/);
  expect(body).not.toContain("odd");

  await cluster.nodes[0]?.kill();
  await cluster.nodes[1]?.kill();
  await waitFor(async () => /^holdfast_fleet_quorum 0$/m.test((await get(`${url}metrics`)).body), {
    what: "the loss of the quorum shows",
  });
  cli.child.kill("SIGINT");
  expect(await cli.end()).toMatchObject({ code: 0, err: "" });
});

test("serve binds to loopback by default, and requires a long enough token for other addresses", async () => {
  const nodes = ["redis://127.0.0.1:1"];
  const refused = async (...args: string[]) => {
    const env = { HOLDFAST_NODES: nodes.join(",") };
    return startCli(cleanUp, ["serve", "--port", "0", ...args], env).end();
  };
  expect(await refused("--host", "0.0.0.0")).toMatchObject({
    code: 2,
    err: expect.stringContaining("token"),
  });
  expect((await refused("--host", "::")).code).toBe(2);
  expect((await refused("--host", "0.0.0.0", "--token", "short")).code).toBe(2);
  expect((await refused("--port", "99999")).code).toBe(2);
  const { url } = await serve(nodes);
  expect(url).toMatch(/^http:\/\/127\.0\.0\.1:\d+\/$/);
  const { port } = new URL(url);
  expect(await refused("--port", port)).toMatchObject({
    code: 1,
    err: expect.stringContaining("EADDRINUSE"),
  });
});

test("serve accepts its token as a bearer token or through an HttpOnly, SameSite cookie", async () => {
  const { url } = await serve(["redis://:sesame@127.0.0.1:1"], "--host", "0.0.0.0", "--token", TOKEN);
  const here = url.replace("0.0.0.0", "127.0.0.1");
  for (const path of ["", "fleet.json", "events", "metrics", "?token=wrong", "fleet.json?token=" + TOKEN])
    expect((await get(here + path)).status, path).toBe(401);
  expect((await get(here, { authorization: "Bearer wrong" })).status).toBe(401);
  const bearer = { authorization: `Bearer ${TOKEN}` };
  expect((await seen(here, "fleet.json", bearer)).body).toContain("127.0.0.1:1");
  const entered = await get(`${here}?token=${TOKEN}`);
  expect([entered.status, entered.headers["location"]]).toEqual([303, "/"]);
  const [cookie = ""] = entered.headers["set-cookie"] as string[];
  expect(cookie).toMatch(/; HttpOnly; SameSite=Lax; Path=\/$/);
  expect(cookie).not.toContain(TOKEN);
  const [pair = ""] = cookie.split(";");
  expect((await get(here, { cookie: pair })).status).toBe(200);
  for (const path of ["", "fleet.json", "metrics"])
    expect((await get(here + path, bearer)).body).not.toContain("sesame");
});

test("serve rejects unknown Host headers and write methods, and allows no cross-origin access", async () => {
  const { cluster } = await fleet();
  const { url } = await serve(cluster.urls, "--name", "Ops.Example");
  const { port } = new URL(url);
  const status = async (host: string) => (await get(url, { host })).status;
  expect(await status("evil.example")).toBe(421);
  expect(await status(`127.0.0.1.evil.example:${port}`)).toBe(421);
  for (const host of [`127.0.0.1:${port}`, `localhost:${port}`, `[::1]:${port}`, `ops.example:${port}`])
    expect(await status(host), host).toBe(200);
  for (const method of ["POST", "PUT", "DELETE", "OPTIONS"])
    expect((await get(url, {}, method)).status, method).toBe(405);
  const { headers } = await get(url, { origin: "https://evil.example" });
  expect(Object.keys(headers).filter((name) => name.startsWith("access-control"))).toEqual([]);
  expect(headers).toMatchObject({ "x-frame-options": "DENY", "cross-origin-resource-policy": "same-origin" });
  expect(headers["content-security-policy"]).toContain("default-src 'none'");
  expect((await get(`${url}nothing`)).status).toBe(404);
});

const executable = onPath("chromium") ?? onPath("chromium-browser") ?? onPath("google-chrome");

describe.skipIf(executable === undefined)("in a browser", () => {
  let browser: Browser;
  beforeAll(async () => {
    const args = ["--no-sandbox", "--disable-dev-shm-usage"];
    browser = await chromium.launch({ executablePath: executable ?? "", args });
  });
  afterAll(() => browser?.close());

  test.each([
    ["light", 1_280],
    ["dark", 1_280],
    ["light", 420],
  ] as const)(
    "in %s mode at %i px, the dashboard updates live, escapes key names and loads nothing external",
    async (colorScheme, width) => {
      const { cluster, locker } = await fleet();
      const markup = "<img src=x onerror=document.title='broken'>";
      await locker.acquire(markup);
      const { fence } = await locker.acquire("contended");
      // A rival's failed attempt may leave a larger fence on a node that lacks the lock.
      await untilOnAllNodes(cluster, "contended");
      await endLockOn(cluster.nodes[2]!, "contended");
      await runCli(["hold", "contended", "--max", "1ms", "--nodes", cluster.urls.join()]);
      const { url } = await serve(cluster.urls);
      const tab = await browser.newPage({ colorScheme, viewport: { width, height: 900 } });
      const [complaints, requests]: [string[], string[]] = [[], []];
      tab.on("console", (message) => complaints.push(message.text()));
      tab.on("pageerror", (error) => complaints.push(String(error)));
      tab.on("request", (sent) => requests.push(new URL(sent.url()).protocol + new URL(sent.url()).pathname));
      await tab.goto(url);
      const locks = tab.locator("#locks button");
      await locks.filter({ hasText: markup }).waitFor();
      expect(await tab.title()).toBe("holdfast");
      const contended = tab.locator("#locks tr", { hasText: "contended" });
      await contended.locator("td", { hasText: `${fence}` }).waitFor();
      const overflow = "document.documentElement.scrollWidth - document.documentElement.clientWidth";
      expect(await tab.evaluate(overflow)).toBe(0);

      const lease = await locker.acquire("report:nightly");
      const row = locks.filter({ hasText: "report:nightly" });
      await row.waitFor();
      await row.click();
      await tab.locator("pre", { hasText: lease.holder }).waitFor();
      await tab.locator("#filter").fill("NIGHTLY");
      await waitFor(async () => (await locks.count()) === 1, { what: "the filter counts" });
      await lease.release();
      await waitFor(async () => (await locks.count()) === 0, { what: "the release shows" });
      await cluster.nodes[0]?.kill();
      await cluster.nodes[1]?.kill();
      await tab.locator("#summary", { hasText: "NO QUORUM: 1 of 3" }).waitFor();

      const looks = await tab.evaluate<{ overflow: number; paper: string; ink: string }>(`({
      overflow: document.documentElement.scrollWidth - document.documentElement.clientWidth,
      paper: getComputedStyle(document.body).backgroundColor,
      ink: getComputedStyle(document.body).color,
    })`);
      expect(looks.overflow).toBe(0);
      expect(looks.paper === "rgb(255, 255, 255)").toBe(colorScheme === "light");
      expect(looks.ink).not.toBe(looks.paper);
      expect(complaints).toEqual([]);
      expect(requests.filter((each) => !["http:/", "http:/events", "data:,"].includes(each))).toEqual([]);
      await tab.close();
    },
    60_000,
  );

  test("the dashboard removes the token from the URL and still updates live", async () => {
    const { cluster, locker } = await fleet();
    await locker.acquire("k");
    const { cli, url } = await serve(cluster.urls, "--token", TOKEN);
    const tab = await browser.newPage();
    await tab.goto(`${url}?token=${TOKEN}`);
    await tab.locator("#locks button", { hasText: "k" }).waitFor();
    expect(tab.url()).toBe(url);
    cli.child.kill("SIGTERM");
    await tab.locator("#trouble", { hasText: "does not answer" }).waitFor();
    await tab.close();
  });
});
