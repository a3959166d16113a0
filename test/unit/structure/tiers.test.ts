/** Checks that no test is left out: each file is in one tier, each file is run by one stage, and CI runs every stage. */
import { describe, expect, it } from 'vitest';
import { listProjectFiles, readProjectFile } from '../../fixtures/docs/markdown.js';
import { runStage } from '../../support/stages/run-stage.js';
import { listStages, selectStages, type TestStage } from '../../support/stages/stages.js';
import { TEST_TIERS } from '../../support/tiers.js';

const stages = listStages('reports', 'abcdef');
const select = (groups: string[], words: string[] = []) => selectStages(stages, groups, words).map(({ name }) => name);

describe('the tiers', () => {
  it('contain every test file exactly once', () => {
    const files = ['bin', 'coordinator', 'node', 'protocol', 'test']
      .flatMap((folder) => listProjectFiles(folder, ''))
      .filter((file) => /\.(test|spec)\.[cm]?[jt]s$/.test(file));
    expect(files.length).toBeGreaterThan(400);
    expect(TEST_TIERS.flatMap((tier) => listProjectFiles(`test/${tier}`, '.test.ts')).sort()).toEqual(files.sort());
  });

  it('have each file run by exactly one stage', () => {
    const listFiles = (tier: string) => listProjectFiles(`test/${tier}`, '.test.ts');
    const run = stages.flatMap(({ args }) => {
      if (!args.includes('--project')) return [];
      const tier = args[args.indexOf('--project') + 1] as string;
      // vitest runs every file whose path contains one of its arguments, and ignores an argument that matches none.
      const filters = args.filter((argument) => argument.endsWith('.test.ts'));
      return filters.length > 0 ? filters : listFiles(tier);
    });
    const hint = 'Add a new end-to-end file to one list in test/support/stages/e2e-lists.ts';
    expect(run.sort(), hint).toEqual(TEST_TIERS.flatMap(listFiles).sort());
  });

  it('keep tests that need an optional program out of npm test', () => {
    const files = ['unit', 'smoke'].flatMap((tier) => listProjectFiles(`test/${tier}`, '.ts'));
    expect(
      files.filter((file) => /support\/(programs|chromium|podman|slurm|htcondor)\.js/.test(readProjectFile(file))),
    ).toEqual([]);
  });
});

it('no test that starts programs names a loopback address outside the block of its process', () => {
  const folders = ['test/e2e', 'test/smoke', 'test/integration', 'test/package', 'test/support'];
  const files = folders.flatMap((folder) => listProjectFiles(folder, '.ts'));
  const naming = files.filter((file) => /\b127\.(0\.[1-9]|[1-9])\d*\.[\d$]/.test(readProjectFile(file)));
  expect(naming, 'Use getLoopbackAddress').toEqual([]);
});

describe('the stages', () => {
  it('of npm test are lint, types, the unit tests and the smoke test', () => {
    expect(select(['fast'])).toEqual(['format and lint', 'types', 'unit tests', 'smoke tests']);
  });

  const calls = new Map(
    Array.from(readProjectFile('.ci/run').matchAll(/^ +"(.*)"\) groups=(\S+) ;;$/gm), ([, flags, groups = '']) => [
      flags,
      select(groups.split(',')),
    ]),
  );

  it('are each run once by .ci/run --all, and once by its parts together', () => {
    expect(calls.get('--all')).toEqual(select(['all']));
    const inParts = [...calls].filter(([flags]) => flags?.startsWith('--all ')).flatMap(([, names]) => names);
    expect(inParts.sort()).toEqual(select(['all']).sort());
  });

  it('of .ci/run are those of npm test, the integration tests, and the core end-to-end tests', () => {
    expect(calls.get('')).toEqual(expect.arrayContaining([...select(['fast', 'integration']), 'core e2e tests']));
  });

  it('depend on the commit only in the full run', () => {
    const others = listStages('reports', '123456');
    const differing = stages.filter(({ args }, index) => String(args) !== String(others[index]?.args));
    expect(differing).toMatchObject([{ group: 'long', name: 'simulator, seeds 704710-704715' }]);
  });

  it('are selected by a word of their name, and a word that selects nothing is an error', () => {
    expect(select(['fast'], ['package', 'story'])).toEqual(['package tests', 'the story']);
    expect(() => select(['fast'], ['unit', 'intergation'])).toThrow('"intergation" selects no stage');
    expect(() => select(['fats'])).toThrow('"fats" selects no stage');
  });

  it('fail when they are stopped, even if they exit with 0', async () => {
    const script = "process.on('SIGTERM', () => process.exit(0)); setTimeout(() => {}, 600000); console.log('ready')";
    const stage: TestStage = { name: 'hang', group: 'fast', deadlineMinutes: 1, args: ['--eval', script] };
    const stop = new AbortController();
    expect(await runStage(stage, stop.signal, () => stop.abort('late'))).toBe(1);
  });
});
