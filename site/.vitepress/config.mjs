// `npm run docs` builds the site from the repository's Markdown, with README.md as the home page.
import { defineConfig } from "vitepress";

/** A padlock. */
const ICON = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 32 32"><path d="M10 14V10a6 6 0 0 1 12 0v4" fill="none" stroke="#2f6fb7" stroke-width="3"/><rect x="6" y="14" width="20" height="14" rx="3" fill="#2f6fb7"/></svg>`;

/** @type {import("vitepress").DefaultTheme.SidebarItem[]} */
const sidebar = [
  {
    text: "Use",
    items: [
      { text: "Overview", link: "/" },
      { text: "Getting started", link: "/docs/start" },
      { text: "Taking locks", link: "/docs/usage" },
      { text: "Jobs", link: "/docs/jobs" },
      { text: "Do something once", link: "/docs/once" },
      { text: "Safety", link: "/docs/safety" },
      { text: "Frameworks and runtimes", link: "/docs/integrations" },
      { text: "Testing", link: "/docs/testing" },
      { text: "Migrating", link: "/docs/migrating" },
    ],
  },
  {
    text: "Operate",
    items: [
      { text: "Operations", link: "/docs/operations" },
      { text: "Servers and failover", link: "/docs/servers" },
      { text: "Kubernetes", link: "/docs/kubernetes" },
      { text: "Observability", link: "/docs/observability" },
    ],
  },
  {
    text: "Look up",
    items: [
      { text: "Options", link: "/docs/options" },
      { text: "Command line", link: "/docs/cli" },
      { text: "Troubleshooting", link: "/docs/troubleshooting" },
      { text: "Performance", link: "/docs/performance" },
      { text: "Fault injection", link: "/docs/fault-injection" },
      { text: "API", link: "/docs/api" },
      { text: "Changelog", link: "/CHANGELOG" },
      { text: "Security", link: "/SECURITY" },
    ],
  },
  {
    text: "Audit",
    collapsed: true,
    items: [
      { text: "How to audit holdfast", link: "/spec/audit" },
      { text: "Promises and rules", link: "/spec/algorithm" },
      { text: "Known limits", link: "/spec/limits" },
      { text: "Keys on a server", link: "/spec/keys" },
      { text: "Calls in detail", link: "/spec/calls" },
      { text: "Servers in detail", link: "/spec/servers" },
      { text: "Tools in detail", link: "/spec/tools" },
      { text: "Differences from redlock", link: "/spec/redlock" },
      { text: "Glossary", link: "/spec/glossary" },
      { text: "Measurements", link: "/benchmarks/results" },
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
