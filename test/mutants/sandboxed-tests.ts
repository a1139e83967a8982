/** Looks for a unit test that finds a seeded bug, in the sandbox: many times faster than with vitest, but not every test runs there. */
import type { Finder } from "./found-by.ts";
import type { Edit } from "./mutants.ts";
import { codeOf } from "./test-bundle.ts";
import { type Bundle, exceedsLimit, type TestProcess } from "./test-process.ts";

/** They only end a test that hangs. That does not count as found. */
const LIMITS = { stepsMax: 100_000_000, cpuMsMax: 120_000 };

/** By file and index: whether the test passes alone on unchanged sources. */
const verdicts = new Map<string, boolean>();

/** The first test that fails with the edit, also if it runs alone, and passes without it. */
export async function finderInSandbox(
  edit: Edit,
  candidates: readonly Finder[],
  runner: TestProcess,
): Promise<Finder | undefined> {
  const unitTests = candidates.filter(({ file }) => file.startsWith("unit/"));
  if (unitTests.length === 0) return undefined;
  const bundle = await bundleOf([...new Set(unitTests.map(pathOf))], edit);
  for (const candidate of unitTests) {
    const job = { file: pathOf(candidate), title: candidate.title, ...LIMITS };
    for (let from = 0; ;) {
      const runs = await runner.run(bundle, { ...job, from });
      const last = runs.at(-1);
      if (last?.failure === undefined) break;
      const { index, name } = last;
      const failsAlone = async (code: Bundle) =>
        (await runner.run(code, { ...job, only: [index] })).at(-1)?.failure !== undefined;
      const wasAlone = runs.every((run) => run.index === index || run.index < 0);
      if (!exceedsLimit(last) && (wasAlone || (await failsAlone(bundle)))) {
        const key = `${job.file} ${index}`;
        if (!verdicts.has(key)) verdicts.set(key, !(await failsAlone(await intactBundleOf(job.file))));
        if (verdicts.get(key) === true) return { file: candidate.file, title: index < 0 ? undefined : name };
      }
      if (index < 0) break;
      from = index + 1;
    }
  }
  return undefined;
}

const intactBundles = new Map<string, Promise<Bundle>>();

function intactBundleOf(path: string): Promise<Bundle> {
  const bundle = intactBundles.get(path) ?? bundleOf([path]);
  intactBundles.set(path, bundle);
  return bundle;
}

async function bundleOf(paths: readonly string[], edit?: Edit): Promise<Bundle> {
  return { code: await codeOf(paths, (file) => (file === edit?.file ? edit.source : undefined)), sites: 0 };
}

function pathOf({ file }: Finder): string {
  return `${file.slice("unit/".length)}.test.ts`;
}
