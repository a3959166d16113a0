/** Every check of the project, in the order in which test/run.ts runs them. */
import { join } from 'node:path';
import type { TestTier } from '../tiers.js';
import { SUPPORTED_NODE_MAJORS } from './node-majors.js';
import { readStageCountFile, readVitestCounts, type TestStageCounts } from './stage-count.js';

/** The groups of stages, each with the command that runs it. */
export const TEST_GROUP_COMMANDS = {
  fast: 'npm test',
  integration: 'npm run test:integration',
  e2e: 'npm run test:e2e',
  long: 'npm run test:all',
};
export type TestStageGroup = keyof typeof TEST_GROUP_COMMANDS;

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
  /**
   * Whether the stage runs at the lowest priority, concurrently with later stages. Its last output line is shown as a
   * summary.
   */
  inBackground?: boolean;
  /** Reads the stage's own count; without it the stage counts as one check. */
  count?: (exitCode: number) => TestStageCounts;
}

/** Returns all test stages in run order. `scratch` is the folder for their reports. */
export function listStages(scratch: string): TestStage[] {
  const vitest = (tier: TestTier) => {
    const report = join(scratch, `${tier}.json`);
    const reporters = ['--reporter=default', '--reporter=json', `--outputFile.json=${report}`];
    return {
      name: `${tier} tests`,
      args: ['node_modules/vitest/vitest.mjs', 'run', '--project', tier, ...reporters],
      count: (exitCode: number) => readVitestCounts(report, exitCode),
    };
  };
  const counting = (name: string, ...args: string[]) => {
    const report = join(scratch, `${name}.json`);
    return { name, args: [...args, `--count=${report}`], count: () => readStageCountFile(report) };
  };
  const check = (name: string, line: string) => ({ name, args: line.split(' ') });
  const stage = (
    group: TestStageGroup,
    deadlineMinutes: number,
    work: Pick<TestStage, 'name' | 'args' | 'count'>,
  ): TestStage => ({
    ...work,
    group,
    deadlineMinutes,
  });
  const otherMajors = SUPPORTED_NODE_MAJORS.filter((major) => !process.version.startsWith(`v${major}.`));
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
    stage('integration', 30, vitest('integration')),
    stage('e2e', 15, counting('BioBlend conformance', 'dist/test/conformance/bioblend.js')),
    stage('e2e', 15, vitest('package')),
    stage('e2e', 70, vitest('e2e')),
    { ...stage('long', 30, check('simulator', 'dist/test/sim/sim.js --for 8m')), inBackground: true },
    stage('long', 15, check('takeovers', 'dist/test/sim/sim.js --standby --seeds 1-10 --workers 1')),
    stage('long', 15, check('the story', 'dist/bin/demo.js --story')),
    ...otherMajors.map((major) =>
      stage('long', 20, counting(`Node ${major}`, 'dist/test/support/stages/majors.js', String(major))),
    ),
  ];
}

/**
 * The stages whose name contains one of `words`, or without words those of `groups`.
 * @throws if a word or group selects nothing, so that a typo cannot pass as a green run.
 */
export function selectStages(stages: TestStage[], groups: string[], words: string[]): TestStage[] {
  const matches = ({ name, group }: TestStage, term: string) =>
    words.length > 0 ? name.includes(term) : term === 'all' || term === group;
  const terms = words.length > 0 ? words : groups;
  const unknown = terms.find((term) => !stages.some((stage) => matches(stage, term)));
  if (unknown !== undefined) {
    const names = stages.map(({ name }) => name).join(', ');
    throw new Error(`"${unknown}" selects no stage. The stages are: ${names}. To run one file: npx vitest run FILE`);
  }
  return stages.filter((stage) => terms.some((term) => matches(stage, term)));
}
