// Loads every entry point with `require` and `import`. Both must give the same objects.
const assert = require("node:assert/strict");
const { exports: entries } = require("holdfast/package.json");

async function main() {
  for (const path of Object.keys(entries).filter((each) => each !== "./package.json")) {
    const name = `holdfast${path.slice(1)}`;
    assert.deepEqual({ ...(await import(name)) }, { ...require(name) }, name);
  }
}

main();
