name: ci
on:
  pull_request:
  push:
    branches: [main]
permissions:
  contents: read
concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true
jobs:
  ci:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-node@v4
        with:
          node-version: 20 # The oldest supported version.
      - run: .ci/run
      - name: the package beside old versions of its peers, and with pnpm, Jest and esbuild
        run: npm run projects -- old-peers pnpm pnpm-old-peers jest esbuild
      - name: keep the histories of failed runs
        if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: reports
          path: reports
          if-no-files-found: ignore
  chaos:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-node@v4
        with:
          node-version: 20
      - run: .ci/tools
      - name: the chaos tests that .ci/run leaves out
        run: npm run test:rest -- --project chaos
      - name: keep the histories of failed runs
        if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: chaos-reports
          path: reports
          if-no-files-found: ignore
