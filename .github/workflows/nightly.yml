# Runs the checks of a release on main. The random ones get a new seed every night, and the others run only if their inputs have
# changed. A failed one keeps its log and the histories that replay it.
name: nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
env:
  HOLDFAST_SEED: ${{ github.run_number }}
jobs:
  list:
    runs-on: ubuntu-latest
    outputs:
      checks: ${{ steps.list.outputs.checks }}
    steps:
      - uses: actions/checkout@v7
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
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - name: the last result, which stands while its inputs are unchanged
        uses: actions/cache@v6
        with:
          path: reports/release/${{ matrix.check }}.json
          key: result-${{ matrix.check }}-${{ github.run_id }}
          restore-keys: result-${{ matrix.check }}-
      - uses: mamba-org/setup-micromamba@v3
      - run: .ci/release-tools "$RUNNER_TEMP/tools"
      # Network namespaces need root.
      - run: sudo env "PATH=$RUNNER_TEMP/tools/bin:$PATH" "HOLDFAST_SEED=$HOLDFAST_SEED" npm run release:check -- "$CHECK"
        env:
          CHECK: ${{ matrix.check }}
      - name: keep what failed
        if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: reports-${{ matrix.check }}
          path: reports
          retention-days: 90
  soak-for-an-hour:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: npm run soak
  recount-equivalent-mutants:
    runs-on: ubuntu-latest
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: npm run mutants -- --ask kernel --recount
