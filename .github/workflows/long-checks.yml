# Runs every check of a release on main, each with a new seed. A failed one keeps its log and the histories that replay it.
name: long checks
on:
  schedule:
    - cron: "17 2 * * 6"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  list:
    runs-on: ubuntu-latest
    outputs:
      checks: ${{ steps.list.outputs.checks }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - id: list
        run: echo "checks=$(node scripts/release-check.mjs --list)" >> "$GITHUB_OUTPUT"
  check:
    needs: list
    runs-on: ubuntu-latest
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        check: ${{ fromJSON(needs.list.outputs.checks) }}
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v4
        with:
          node-version: 20
      - uses: mamba-org/setup-micromamba@v2
      - run: .ci/release-tools "$RUNNER_TEMP/tools"
      # Network namespaces need root.
      - run: sudo env "PATH=$RUNNER_TEMP/tools/bin:$PATH" npm run release:check -- "$CHECK"
        env:
          CHECK: ${{ matrix.check }}
      - name: keep what failed
        if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: reports-${{ strategy.job-index }}
          path: reports
          retention-days: 90
