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
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # Tests build the last release from its commit.
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: .ci/run
      - name: keep the histories of failed runs
        if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: reports
          path: reports
          if-no-files-found: ignore
  tests:
    runs-on: ubuntu-latest
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        command:
          - npm run test:slow
          - npm run proofs
          - npm test -- --project integration --project internals
          - npm test -- --project chaos
          - npm test -- --project tools
          - npm run projects -- old-peers pnpm pnpm-old-peers jest esbuild
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # Tests build the last release from its commit.
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: .ci/tools
      - run: ${{ matrix.command }}
      - name: keep the histories of failed runs
        if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: reports-${{ strategy.job-index }}
          path: reports
          if-no-files-found: ignore
  systems:
    runs-on: ${{ matrix.system }}
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        system: [macos-latest, windows-latest]
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      # Windows has no Redis: the demo is simulated there, and the contract is left out.
      - if: runner.os == 'macOS'
        run: brew install redis
      - run: npm pack
      - run: npm run demo
      - run: npm test
