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

function untilServed(url: string, what: string) {
  return waitFor(async () => (await (await fetch(`${url}fleet.json`)).text()).includes(what), { what });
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
    await untilServed(url, '"state":"held"');
    await lease.release();
    await untilServed(url, "was held by");
    await cluster.nodes[0]?.kill();
    await untilServed(url, "does not answer");
    await cluster.nodes[0]?.restart();
    const page = await tab();
    await page.goto(url);
    await page.locator("#events li").first().waitFor();
    expect(await page.locator("#events").textContent()).toContain("does not answer");
    expect(await page.locator("#holders").textContent()).toContain("<b>job</b> was held by billing-7");
  });

  test.each([1_100, 390])(
    "at %i px, it keeps a scroll position, a selection and a click among 300 changing locks",
    async (width) => {
      const { cluster, locker } = await fleet();
      const leases = await Promise.all(
        Array.from({ length: 300 }, (_, index) => locker.acquire(`job:${index}`, { autoExtend: true })),
      );
      const { url } = await serve(cluster.urls);
      const page = await tab();
      await page.setViewportSize({ width, height: 800 });
      await page.goto(url);
      const rows = page.locator("#locks tbody");
      await rows.nth(299).waitFor();
      let made = 0;
      /** Replaces the oldest locks, so that every row has to move. */
      const change = async () => {
        await Promise.all(leases.splice(0, 10).map((lease) => lease.release()));
        for (let count = 0; count < 10; count++)
          leases.push(await locker.acquire(`new:${++made}`, { autoExtend: true }));
        await untilServed(url, `"new:${made}"`);
      };
      const shown = () => page.locator(`[data-id="new:${made}"]`).waitFor();
      await page.locator('[data-id="job:90"] button').click();
      await page.locator("pre").waitFor();
      const target = page.locator('[data-id="job:200"]');
      await target.scrollIntoViewIfNeeded();
      const scrolled = await page.evaluate("scrollY");
      await change();
      await shown();
      expect(await page.evaluate("scrollY")).toBe(scrolled);

      await target.locator("button").hover();
      await page.mouse.down();
      await change();
      await page.waitForResponse(async (response) => (await response.text()).includes(`"new:${made}"`));
      await page.mouse.up();
      await target.locator("pre").waitFor();

      const fence = target.locator("[data-name=fence]");
      await fence.selectText();
      const selected = await fence.textContent();
      await leases.find(({ key }) => key === "job:200")?.release();
      await change();
      await shown();
      await target.and(page.locator(".gone")).waitFor();
      expect(await page.evaluate("String(getSelection()).trim()")).toBe(selected);
      await page.evaluate("getSelection().removeAllRanges()");
      await target.waitFor({ state: "detached" });
    },
  );

  test("while servers stall or are dead, it keeps the last known locks under a notice, and calls no holder a former one", async () => {
    const { cluster, locker } = await fleet();
    await Promise.all(
      Array.from({ length: 100 }, (_, index) => locker.acquire(`job:${index}`, { autoExtend: true })),
    );
    const { url } = await serve(cluster.urls);
    const page = await tab();
    await page.goto(url);
    await page.locator("#locks tbody").nth(99).scrollIntoViewIfNeeded();
    const untilOld = async () => {
      await page.locator("#summary", { hasText: "100 locks last known" }).waitFor();
      expect(await page.locator("#locks tr.old").count()).toBe(100);
      expect(await page.locator("#trouble").textContent()).toContain("OLD DATA");
      const { y = -1 } = (await page.locator("#trouble").boundingBox()) ?? {};
      expect(y > 0 && y < (page.viewportSize()?.height ?? 0)).toBe(true);
      expect(await (await fetch(`${url}metrics`)).text()).toContain(
        'holdfast_fleet_locks{state="unknown"} 100\n',
      );
      expect(await page.locator("#holders li").count()).toBe(0);
    };
    for (const node of cluster.nodes) node.pause();
    await untilOld();
    for (const node of cluster.nodes) node.resume();
    await page.locator("#summary", { hasText: "100 locks, " }).waitFor();
    expect(await page.locator("#trouble").isVisible()).toBe(false);
    await locker.close({ withinMs: 0 });
    await Promise.all(cluster.nodes.map((node) => node.kill()));
    await untilOld();
    await Promise.all(cluster.nodes.map((node) => node.restartEmpty()));
    // No client is left to begin a quarantine.
    await page.locator("#verdict", { hasText: "begins when the next client uses them" }).waitFor();
    await page
      .locator("#nodes td", { hasText: "the next client that uses it begins a quarantine of" })
      .nth(2)
      .waitFor();
  });

  test("the filter finds the holder of a lock that expired before serve started, and no cached value", async () => {
    const { cluster, locker } = await fleet();
    await (await locker.acquire("invoice:42", { owner: "billing-7", ttlMs: 3_000 })).detach();
    await locker.whenFree("invoice:42");
    for (const node of cluster.nodes) await node.cli("SET", "session:1", "a-secret");
    const { url } = await serve(cluster.urls);
    const page = await tab();
    await page.goto(url);
    await page.locator("#filter").fill(" invoice:42 ");
    await page.locator("#none", { hasText: "invoice:42 is free, and was last held by billing-7" }).waitFor();
    await page.locator("#filter").fill("session:1");
    await page.locator("#none", { hasText: "No held lock matches" }).waitFor();
    expect(await page.content()).not.toContain("a-secret");
  });

  test.each([
    "a+b/c+d=0123456789==",
    "a&b=c;d?e%41f%zz%2",
    `#a"b'c<d>\\e%23f#g{0}#`,
    "pässwörd-密码-à-0123456",
  ])("the token %s works in the link, pasted or encoded", async (token) => {
    const { url } = await serve(["redis://127.0.0.1:1"], token);
    for (const written of [token, encodeURIComponent(token)]) {
      const page = await tab();
      expect((await page.goto(`${url}?token=x${encodeURIComponent(token)}`))?.status()).toBe(401);
      await page.goto(`${url}?token=${written}`, { waitUntil: "commit" });
      await page.locator("#summary", { hasText: "locks unknown" }).waitFor();
      expect(page.url()).toBe(url);
    }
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
