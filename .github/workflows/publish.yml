# Publishes a release tag with provenance, using trusted publishing instead of a token. The package's settings
# must list this workflow as its publisher.
name: publish
on:
  release:
    types: [published]
permissions:
  contents: read
  id-token: write
jobs:
  publish:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # Tests build the last release from its commit.
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: .ci/run
      - run: .ci/tools
      - run: npm test -- --project integration --project chaos --project proofs
      - name: the tag is the version
        run: test "v$(node -p "require('./package.json').version")" = "${{ github.event.release.tag_name }}"
      - name: package.json as it is published, with the repository that provenance is for
        run: node scripts/manifest.mjs
      - run: npx --yes npm@^11.5.1 publish --provenance --access public --ignore-scripts # .ci/run has built and tested it
