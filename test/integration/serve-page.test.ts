/** The page of `holdfast serve` in practice: through links and proxies, next to other instances, and during an incident. */
import { createServer, request, type Server } from "node:http";
import type { AddressInfo } from "node:net";

import { type Browser, type BrowserContext, chromium, type Page } from "playwright-core";
import { afterAll, beforeAll, describe, expect, test } from "vitest";

import { onPath } from "../../lab/chaos/machine/on-path.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { createLocker } from "../../src/index.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { startCli } from "../harness/cli.ts";
import { startFleet } from "../harness/fleet.ts";

const cleanUp = afterEachTest();
const executable = onPath("chromium") ?? onPath("chromium-browser") ?? onPath("google-chrome");

async function fleet() {
  const cluster = await startFleet(3);
  cleanUp(() => cluster.stop());
  const locker = createLocker({ mode: "quorum", nodes: cluster.urls, ttlMs: 60_000 });
  cleanUp(() => locker.close({ withinMs: 0 }));
  await locker.ready();
  return { cluster, locker };
}

async function serve(nodes: readonly string[], token?: string, port = 0) {
  const env = { HOLDFAST_NODES: nodes.join(), HOLDFAST_SERVE_TOKEN: token ?? "" };
  const cli = startCli(cleanUp, ["serve", "--port", `${port}`, "--every", "200ms"], env);
  await waitFor(() => cli.out.includes("\n"), { what: "it listens" });
  return { cli, url: cli.out.trim() };
}

async function listening(server: Server): Promise<number> {
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  cleanUp(() => {
    server.closeAllConnections();
    server.close();
  });
  return (server.address() as AddressInfo).port;
}

describe.skipIf(executable === undefined)("in a browser", () => {
  let browser: Browser;
  beforeAll(async () => {
    browser = await chromium.launch({
      executablePath: executable ?? "",
      args: ["--no-sandbox", "--disable-dev-shm-usage"],
    });
  });
  afterAll(() => browser?.close());

  async function tab(context?: BrowserContext): Promise<Page> {
    const page = await (context ?? (await browser.newContext())).newPage();
    page.setDefaultTimeout(120_000);
    cleanUp(() => page.close());
    return page;
  }

  test("a page that is opened after an incident shows the outage and the former holder, as text", async () => {
    const { cluster, locker } = await fleet();
    const lease = await locker.acquire("<b>job</b>", { owner: "billing-7", autoExtend: true });
    const { url } = await serve(cluster.urls);
    const untilServed = (what: string) =>
      waitFor(async () => (await (await fetch(`${url}fleet.json`)).text()).includes(what), { what });
    await untilServed('"state":"held"');
    await lease.release();
    await untilServed("was held by");
    await cluster.nodes[0]?.kill();
    await untilServed("does not answer");
    await cluster.nodes[0]?.restart();
    const page = await tab();
    await page.goto(url);
    await page.locator("#events li").first().waitFor();
    expect(await page.locator("#events").textContent()).toContain("does not answer");
    expect(await page.locator("#holders").textContent()).toContain("<b>job</b> was held by billing-7");
  });

  test("a cross-site link opens the dashboard with its token or cookie, and two dashboards keep separate cookies", async () => {
    const dead = ["redis://127.0.0.1:1"];
    const tokens = ["the-token-of-console-one", "the-token-of-console-two"];
    const [one, two] = await Promise.all(tokens.map((token) => serve(dead, token)));
    if (one === undefined || two === undefined) throw new Error("two were started");
    const wiki = createServer((_, answer) => {
      const link = `<a id="first" href="${one.url}?token=${tokens[0]}">locks</a><a id="later" href="${one.url}">locks</a>`;
      answer.writeHead(200, { "content-type": "text/html" }).end(link);
    });
    // To the browser, localhost and 127.0.0.1 are different sites.
    const address = `http://localhost:${await listening(wiki)}/`;
    const page = await tab();
    for (const link of ["#first", "#later"]) {
      await page.goto(address);
      await page.click(link);
      await page.locator("#verdict").waitFor();
      expect(page.url()).toBe(one.url);
    }
    await page.goto(`${two.url}?token=${tokens[1]}`);
    await page.locator("#verdict").waitFor();
    for (const { url } of [one, two]) expect((await page.goto(url))?.status()).toBe(200);
  });

  test("the dashboard reconnects after a proxy returns 502", async () => {
    const { cluster } = await fleet();
    const first = await serve(cluster.urls);
    const { port } = new URL(first.url);
    let refusals = 0;
    const proxy = createServer((asked, answer) => {
      const inner = request({ port, host: "127.0.0.1", path: asked.url, headers: asked.headers }, (reply) => {
        answer.writeHead(reply.statusCode ?? 500, reply.headers);
        reply.pipe(answer).on("error", () => {});
        reply.on("close", () => answer.destroy());
      });
      inner.on("error", () => {
        if (answer.headersSent) return void answer.destroy();
        if (asked.url === "/events") refusals++;
        answer.writeHead(502).end();
      });
      inner.end();
    });
    const page = await tab();
    await page.goto(`http://127.0.0.1:${await listening(proxy)}/`);
    await page.locator("#verdict", { hasText: "Locks work." }).waitFor();
    first.cli.child.kill("SIGTERM");
    await first.cli.end();
    await waitFor(() => refusals > 0, { what: "the proxy has said 502", timeoutMs: 120_000 });
    await page.locator("#verdict", { hasText: "Connection lost" }).waitFor();
    await serve(cluster.urls, undefined, Number(port));
    await page.locator("#verdict", { hasText: "Locks work." }).waitFor();
    expect(await page.locator("#trouble").isVisible()).toBe(false);
  });

  test("ten dashboard tabs in one browser all update live", async () => {
    const { cluster, locker } = await fleet();
    await locker.acquire("first");
    const { url } = await serve(cluster.urls);
    // One context: its tabs share the connections that a browser has to one host.
    const context = await browser.newContext();
    const tabs = await Promise.all(Array.from({ length: 10 }, () => tab(context)));
    const allShow = (key: string) =>
      Promise.all(tabs.map((each) => each.locator("#locks button", { hasText: key }).waitFor()));
    await Promise.all(tabs.map((each) => each.goto(url)));
    await allShow("first");
    await locker.acquire("second");
    await allShow("second");
  });

  test("the dashboard filters and sorts all locks, not just the 500 it displays", async () => {
    const { cluster, locker } = await fleet();
    const jobs = await Promise.all(Array.from({ length: 510 }, (_, index) => locker.acquire(`job:${index}`)));
    // A new node's first fences are all ahead of its clock, so they show the same age.
    const newest = Math.max(...jobs.map(({ fence }) => fence));
    for (
      let needle = await locker.acquire("a-needle");
      needle.fence < newest + 2_000;
      needle = await locker.acquire("a-needle")
    )
      await needle.release();
    const { url } = await serve(cluster.urls);
    const page = await tab();
    await page.goto(url);
    const keys = page.locator("#locks button");
    await page.locator("#none", { hasText: "The first 500 of 511." }).waitFor();
    expect(await keys.filter({ hasText: "needle" }).count()).toBe(0);
    await page.locator("#filter").fill("NEEDLE");
    await keys.filter({ hasText: "a-needle" }).waitFor();
    expect(await keys.count()).toBe(1);
    await page.locator("#filter").fill("");
    await page.locator("#order").selectOption("key");
    await keys.first().filter({ hasText: "a-needle" }).waitFor();
  });

  test("the dashboard shows a prominent warning after a node restart, marks no lock red and fits a long key", async () => {
    const { cluster, locker } = await fleet();
    const longKey = `report:${"x".repeat(900)}`;
    await locker.acquire(longKey, { autoExtend: true });
    await locker.acquire("invoice:42");
    const { url } = await serve(cluster.urls);
    const page = await tab();
    await page.setViewportSize({ width: 1_100, height: 800 });
    await page.goto(url);
    const verdict = page.locator("#verdict");
    await verdict.and(page.locator(".good", { hasText: /^Locks work\.$/ })).waitFor();
    await cluster.nodes[2]?.restartEmpty();
    await verdict
      .and(page.locator(".fair", { hasText: "Locks work. One more failure stops them." }))
      .waitFor();
    await page
      .locator("#nodes td.fair", { hasText: /quarantined|unadmitted/ })
      .first()
      .waitFor();
    expect(await page.locator("#locks .bad", { hasText: /./ }).count()).toBe(0);
    const size = "parseFloat(getComputedStyle(document.getElementById('verdict')).fontSize)";
    expect(await page.evaluate<number>(size)).toBeGreaterThan(24);

    const heads = page.locator("#locks th");
    expect(await heads.allTextContents()).toEqual(["key", "owner", "age", "expires in", "fence", "waiting"]);
    // Each on one line: no column is squeezed.
    const heights = await heads.evaluateAll((all) =>
      all.map((each) => each.getClientRects()[0]?.height ?? 0),
    );
    expect(Math.max(...heights)).toBeLessThan(40);
    // The page may be redrawing its rows.
    const long = page.locator("#locks tr", { hasText: "report:" }).first();
    await expect.poll(async () => (await long.boundingBox())?.height, { timeout: 60_000 }).toBeLessThan(120);
    const text = (await page.locator("body").textContent()) ?? "";
    for (const word of ["latency", "expires in", "filter", "sort by"]) expect(text).toContain(word);
    if (process.env["HOLDFAST_SCREENSHOT"])
      await page.screenshot({ path: process.env["HOLDFAST_SCREENSHOT"] });
  });
});
