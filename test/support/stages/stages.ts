/** Every check of the project, in the order in which test/run.ts runs them. */
import { join } from 'node:path';
import type { TestTier } from '../tiers.js';
import { CORE_E2E_FILES, MOVES_E2E_FILES, NETWORK_E2E_FILES, NODE_E2E_FILES } from './e2e-lists.js';
import { listQuickIntegrationFiles, SLOW_INTEGRATION_FILES } from './slow-list.js';
import { readStageCountFile, readVitestCounts, type TestStageCounts } from './stage-count.js';

/** The groups of stages. `npm test` runs the first, `.ci/run` the first three, and `.ci/run --all` all of them. */
export const TEST_STAGE_GROUPS = [
  'fast',
  'integration',
  'core',
  'slow',
  'node',
  'network',
  'moves',
  'long',
  'galaxy',
] as const;
export type TestStageGroup = (typeof TEST_STAGE_GROUPS)[number];

/** The groups that `--groups e2e` selects. */
const E2E_GROUPS: readonly TestStageGroup[] = ['core', 'node', 'network', 'moves'];
/** The number of simulator seeds that the full run derives from the commit. */
const NEW_SEEDS = 6;

export interface TestStage {
  name: string;
  group: TestStageGroup;
  /** Arguments of `node`. */
  args: string[];
  /**
   * Timeout to catch hangs: at least four times the stage's duration on two cores, unless the stage limits its own
   * time.
   */
  deadlineMinutes: number;
  /** Whether the stage downloads packages. All others talk only to loopback. */
  usesRegistry?: boolean;
  /** The names of the test files, if the stage runs only a part of its tier. */
  files?: readonly string[];
  /** Reads the stage's own count; without it the stage counts as one check. */
  count?: (exitCode: number) => TestStageCounts;
}

/**
 * Returns all test stages in run order. `scratch` is the folder for their reports. Each commit gets simulator seeds of
 * its own, so that the full runs together cover many.
 */
export function listStages(scratch: string, commit: string): TestStage[] {
  const vitest = (tier: TestTier, name = `${tier} tests`, files?: readonly string[]) => {
    const report = join(scratch, `${name}.json`);
    const reporters = ['--reporter=default', '--reporter=json', `--outputFile.json=${report}`];
    const paths = files?.map((file) => `test/${tier}/${file}.test.ts`) ?? [];
    return {
      name,
      args: ['node_modules/vitest/vitest.mjs', 'run', '--project', tier, ...reporters, ...paths],
      count: (exitCode: number) => readVitestCounts(report, exitCode),
      ...(files && { files }),
    };
  };
  const counting = (name: string, ...args: string[]) => {
    const report = join(scratch, `${name}.json`);
    return { name, args: [...args, `--count=${report}`], count: () => readStageCountFile(report) };
  };
  const check = (name: string, line: string) => ({ name, args: line.split(' ') });
  const simulate = (name: string, seeds: string, flags = '') =>
    check(`${name}, seeds ${seeds}`, `dist/test/sim/sim.js --seeds ${seeds} ${flags}`.trim());
  const buildReleases = (name: string, ...versions: string[]) => ({
    name,
    args: ['dist/test/support/upgrade/build-releases.js', ...versions],
    usesRegistry: true,
  });
  const firstNewSeed = 1000 + Number.parseInt(commit.slice(0, 5), 16);
  const stage = (
    group: TestStageGroup,
    deadlineMinutes: number,
    work: Omit<TestStage, 'group' | 'deadlineMinutes'>,
  ): TestStage => ({
    ...work,
    group,
    deadlineMinutes,
  });
  // The files are named, because vitest does not pass `--exclude` on to its projects. They are too many to print.
  const { files: _, ...quickIntegration } = vitest('integration', 'integration tests', listQuickIntegrationFiles());
  return [
    stage('fast', 3, check('format and lint', 'node_modules/@biomejs/biome/bin/biome check --error-on-warnings .')),
    stage('fast', 5, check('types', 'node_modules/typescript-native/bin/tsc -p tsconfig.json --noEmit')),
    stage('fast', 15, vitest('unit')),
    stage('fast', 8, vitest('smoke')),
    stage(
      'integration',
      5,
      check('dashboard types', 'node_modules/vue-tsc/bin/vue-tsc.js -p coordinator/dashboard/app'),
    ),
    stage('integration', 8, counting('bundled tools', 'dist/test/support/stages/bundled-tools.js')),
    stage('integration', 45, quickIntegration),
    stage('core', 15, buildReleases('release 0.6.0', '0.6.0')),
    stage('core', 15, simulate('simulator', '1-2')),
    stage('core', 40, vitest('e2e', 'core e2e tests', Object.values(CORE_E2E_FILES).flat())),
    stage('slow', 25, vitest('integration', 'slow tests', SLOW_INTEGRATION_FILES)),
    stage('node', 15, counting('BioBlend conformance', 'dist/test/conformance/bioblend.js')),
    stage('node', 15, vitest('package')),
    stage('node', 50, vitest('e2e', 'node e2e tests', NODE_E2E_FILES)),
    stage('network', 15, buildReleases('earlier releases')),
    stage('network', 60, vitest('e2e', 'network e2e tests', NETWORK_E2E_FILES)),
    stage('moves', 60, vitest('e2e', 'e2e tests of moves', MOVES_E2E_FILES)),
    stage('long', 20, simulate('simulator', '3-10')),
    stage('long', 20, simulate('simulator', `${firstNewSeed}-${firstNewSeed + NEW_SEEDS - 1}`)),
    stage('long', 15, simulate('takeovers', '1-10', '--standby')),
    stage('long', 15, check('the story', 'dist/bin/demo.js --story')),
    stage('galaxy', 120, counting('round trips', 'dist/test/conformance/round-trips.js')),
  ];
}

/**
 * The stages whose name contains one of `words`, or without words those of `groups`.
 * @throws if a word or group selects nothing, so that a typo cannot pass as a green run.
 */
export function selectStages(stages: TestStage[], groups: string[], words: string[]): TestStage[] {
  const matches = ({ name, group }: TestStage, term: string) =>
    words.length > 0
      ? name.includes(term)
      : term === 'all' || term === group || (term === 'e2e' && E2E_GROUPS.includes(group));
  const terms = words.length > 0 ? words : groups;
  const unknown = terms.find((term) => !stages.some((stage) => matches(stage, term)));
  if (unknown !== undefined) {
    const names = stages.map(({ name }) => name).join(', ');
    throw new Error(`"${unknown}" selects no stage. The stages are: ${names}. To run one file: npx vitest run FILE`);
  }
  return stages.filter((stage) => terms.some((term) => matches(stage, term)));
}
