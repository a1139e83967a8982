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
      { text: "Do something once", link: "/docs/once" },
      { text: "Concepts", link: "/docs/concepts" },
      { text: "Choosing a mode", link: "/docs/choosing-a-mode" },
      { text: "Safety", link: "/docs/safety" },
      { text: "FAQ", link: "/docs/faq" },
    ],
  },
  {
    text: "Build",
    items: [
      { text: "Usage", link: "/docs/usage" },
      { text: "Coordination", link: "/docs/coordination" },
      { text: "Integrations", link: "/docs/integrations" },
      { text: "Testing", link: "/docs/testing" },
      { text: "Migrating", link: "/docs/migrating" },
      { text: "Other languages", link: "/docs/other-languages" },
    ],
  },
  {
    text: "Deploy",
    items: [
      { text: "Going to production", link: "/docs/production" },
      { text: "Servers", link: "/docs/servers" },
      { text: "Zones and regions", link: "/docs/regions" },
      { text: "Operations", link: "/docs/operations" },
      { text: "Kubernetes", link: "/docs/kubernetes" },
      { text: "Failover", link: "/docs/failover" },
      { text: "Routine operations", link: "/docs/routine-operations" },
      { text: "Observability", link: "/docs/observability" },
      { text: "Performance", link: "/docs/performance" },
    ],
  },
  {
    text: "Reference",
    items: [
      { text: "Options", link: "/docs/options" },
      { text: "Command line", link: "/docs/cli" },
      { text: "API", link: "/docs/api" },
      { text: "Troubleshooting", link: "/docs/troubleshooting" },
      { text: "Changelog", link: "/CHANGELOG" },
    ],
  },
  {
    text: "Verify",
    items: [
      { text: "Promises and rules", link: "/docs/algorithm" },
      { text: "Scheduling", link: "/docs/scheduling" },
      { text: "Keys on a server", link: "/docs/keys" },
      { text: "How to audit holdfast", link: "/docs/audit" },
      { text: "Fault injection", link: "/docs/fault-injection" },
      { text: "Testing a lock", link: "/docs/testing-locks" },
      { text: "Security", link: "/SECURITY" },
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
