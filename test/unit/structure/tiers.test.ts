/** Checks that no test is left out: each file is in one tier, each tier is a stage, and CI runs every stage. */
import { describe, expect, it } from 'vitest';
import { listProjectFiles, readProjectFile } from '../../fixtures/docs/markdown.js';
import { runStage } from '../../support/stages/run-stage.js';
import { listStages, selectStages, type TestStage } from '../../support/stages/stages.js';
import { TEST_TIERS } from '../../support/tiers.js';

const stages = listStages('reports');
const select = (groups: string[], words: string[] = []) => selectStages(stages, groups, words).map(({ name }) => name);

describe('the tiers', () => {
  it('contain every test file exactly once', () => {
    const files = ['bin', 'coordinator', 'node', 'protocol', 'test']
      .flatMap((folder) => listProjectFiles(folder, ''))
      .filter((file) => /\.(test|spec)\.[cm]?[jt]s$/.test(file));
    expect(files.length).toBeGreaterThan(400);
    expect(TEST_TIERS.flatMap((tier) => listProjectFiles(`test/${tier}`, '.test.ts')).sort()).toEqual(files.sort());
  });

  it('are each run by one stage', () => {
    const projects = stages.flatMap(({ args }) => args.filter((_, index) => args[index - 1] === '--project'));
    expect(projects.sort()).toEqual(TEST_TIERS.toSorted());
  });

  it('keep tests that need an optional program out of npm test', () => {
    const files = ['unit', 'smoke'].flatMap((tier) => listProjectFiles(`test/${tier}`, '.ts'));
    expect(files.filter((file) => /support\/(programs|chromium|podman|slurm)\.js/.test(readProjectFile(file)))).toEqual(
      [],
    );
  });
});

describe('the stages', () => {
  it('of npm test are lint, types, the unit tests and the smoke test', () => {
    expect(select(['fast'])).toEqual(['format and lint', 'types', 'unit tests', 'smoke tests']);
  });

  it('are each run once by .ci/run', () => {
    const calls = [...readProjectFile('.ci/run').matchAll(/^npm test(?: -- --groups (\S+))? \|/gm)];
    expect(calls.flatMap(([, groups = 'fast']) => select(groups.split(',')))).toEqual(select(['all']));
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
