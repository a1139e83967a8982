// `npm run docs` builds the site from the repository's Markdown, with README.md as the home page.
import { defineConfig } from "vitepress";

/** A padlock. */
const ICON = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 32 32"><path d="M10 14V10a6 6 0 0 1 12 0v4" fill="none" stroke="#2f6fb7" stroke-width="3"/><rect x="6" y="14" width="20" height="14" rx="3" fill="#2f6fb7"/></svg>`;

/** @type {import("vitepress").DefaultTheme.SidebarItem[]} */
const sidebar = [
  {
    text: "Start",
    items: [
      { text: "Overview", link: "/" },
      { text: "Getting started", link: "/docs/start" },
      { text: "Concepts", link: "/docs/concepts" },
      { text: "Choosing a mode", link: "/docs/choosing-a-mode" },
      { text: "Safety", link: "/docs/safety" },
    ],
  },
  {
    text: "Guides",
    items: [
      {
        text: "Protect work",
        collapsed: true,
        items: [
          { text: "Do something once", link: "/docs/once" },
          { text: "Skip if held", link: "/docs/guides/skip-if-held" },
          { text: "Run a scheduled job", link: "/docs/guides/scheduled-jobs" },
          { text: "Prevent a cache stampede", link: "/docs/guides/cache-stampedes" },
        ],
      },
      {
        text: "Coordinate processes",
        collapsed: true,
        items: [
          { text: "Limit concurrency", link: "/docs/guides/semaphores" },
          { text: "Share among readers", link: "/docs/guides/read-write-locks" },
          { text: "Elect a leader", link: "/docs/guides/leader-election" },
        ],
      },
      {
        text: "Handle a lease",
        collapsed: true,
        items: [
          { text: "Nest locks", link: "/docs/guides/nested-locks" },
          { text: "Lock a stream", link: "/docs/guides/streams" },
          { text: "Block the event loop", link: "/docs/guides/synchronous-work" },
          { text: "Return sooner", link: "/docs/guides/early-return" },
          { text: "Move a lease", link: "/docs/guides/move-a-lease" },
          { text: "Verify a lease", link: "/docs/guides/verify-a-lease" },
          { text: "Shut down", link: "/docs/guides/shutdown" },
        ],
      },
      {
        text: "Use a framework",
        collapsed: true,
        items: [
          { text: "Express", link: "/docs/guides/express" },
          { text: "Fastify", link: "/docs/guides/fastify" },
          { text: "NestJS", link: "/docs/guides/nestjs" },
          { text: "BullMQ", link: "/docs/guides/bullmq" },
          { text: "Cron", link: "/docs/guides/cron" },
        ],
      },
      {
        text: "Test",
        collapsed: true,
        items: [
          { text: "Write unit tests", link: "/docs/guides/unit-tests" },
          { text: "Test an application", link: "/docs/testing" },
          { text: "Write fault scenarios", link: "/docs/fault-injection" },
          { text: "Test another lock", link: "/docs/testing-locks" },
        ],
      },
      {
        text: "Work with other libraries",
        collapsed: true,
        items: [
          { text: "Migrate from redlock", link: "/docs/migrating" },
          { text: "Share locks with other languages", link: "/docs/other-languages" },
        ],
      },
    ],
  },
  {
    text: "Operating",
    items: [
      { text: "Going to production", link: "/docs/production" },
      { text: "Operations", link: "/docs/operations" },
      { text: "Kubernetes", link: "/docs/kubernetes" },
      { text: "Zones and regions", link: "/docs/regions" },
      { text: "Shards", link: "/docs/shards" },
      { text: "Failover", link: "/docs/failover" },
      { text: "Servers", link: "/docs/servers" },
      { text: "Observability", link: "/docs/observability" },
      { text: "List and release locks", link: "/docs/guides/list-and-release" },
    ],
  },
  {
    text: "Reference",
    items: [
      { text: "Calls", link: "/docs/usage" },
      { text: "Options", link: "/docs/options" },
      { text: "Command line", link: "/docs/cli" },
      { text: "Clients and runtimes", link: "/docs/integrations" },
      { text: "Glossary", link: "/spec/glossary" },
      { text: "Troubleshooting", link: "/docs/troubleshooting" },
      { text: "FAQ", link: "/docs/faq" },
      { text: "Performance", link: "/docs/performance" },
      { text: "Routine operations", link: "/docs/routine-operations" },
      { text: "Idle processes", link: "/docs/idle-processes" },
      { text: "API", link: "/docs/api" },
      { text: "Changelog", link: "/CHANGELOG" },
      { text: "Security", link: "/SECURITY" },
    ],
  },
  {
    text: "Internals",
    items: [
      { text: "Promises and rules", link: "/spec/algorithm" },
      { text: "Known limits", link: "/spec/limits" },
      { text: "Scheduling", link: "/spec/scheduling" },
      { text: "Keys on a server", link: "/spec/keys" },
      { text: "Auditing", link: "/spec/audit" },
    ],
  },
];

export default defineConfig({
  title: "holdfast",
  description: "Distributed locks for Node.js, backed by Redis or Valkey.",
  // To serve the site under a path: SITE_BASE=/holdfast/ npm run docs
  base: process.env["SITE_BASE"] ?? "/",
  head: [["link", { rel: "icon", href: `data:image/svg+xml,${encodeURIComponent(ICON)}` }]],
  srcDir: "pages", // Copies, made by scripts/site.mjs.
  outDir: "../build/site",
  cacheDir: "../build/site-cache",
  markdown: {
    // Match GitHub's anchors, so that links work in both places.
    anchor: { slugify: anchorOf },
    toc: { slugify: anchorOf },
  },
  themeConfig: {
    sidebar,
    outline: [2, 3],
    search: { provider: "local" },
  },
});

/** @param {string} heading */
function anchorOf(heading) {
  return heading
    .toLowerCase()
    .replaceAll(/[^\p{L}\p{N}\s_-]/gu, "")
    .replaceAll(" ", "-");
}
