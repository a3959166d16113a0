/**
 * The stages of `npm test`, in order, with deadlines: each about twice what it takes on two quiet cores, so that a hang is
 * ended in time, and all together no more than is promised.
 */
import { join } from 'node:path';
import { MAJORS } from './node-majors.js';
import { countIn, countOf, type StageCount } from './stage-count.js';

export interface Stage {
  name: string;
  command: string[];
  deadlineMinutes: number;
  /** Runs with CI=true, or when it is asked for by name. */
  ciOnly?: boolean;
  /** Beside others it does not step back, because its tests have deadlines of their own. */
  keepsPriority?: boolean;
  /** Reads the stage's own count; without it the stage counts as one check. */
  count?: (exitCode: number) => StageCount;
}

/** `npm test` ends within this, whatever hangs; with CI=true there is more to run. */
export const TOTAL_MINUTES = { usual: 30, ci: 38 };

/** Stages that run one after the other. Where they leave a core idle, others run beside them. */
export interface Phase {
  stages: Stage[];
  beside?: Stage[];
}

export function phasesOf(scratch: string): Phase[] {
  const node = process.execPath;
  const conformance = join(scratch, 'bioblend-count.json');
  const tools = join(scratch, 'bundled-tools-count.json');
  const majors = MAJORS.filter((major) => !process.version.startsWith(`v${major}.`)).map((major): Stage => {
    const count = join(scratch, `node-${major}.json`);
    return {
      name: `Node ${major}`,
      command: [node, 'dist/test/support/stages/majors.js', String(major), `--count=${count}`],
      deadlineMinutes: 4,
      ciOnly: true,
      count: () => countIn(count),
    };
  });
  return [
    {
      stages: [
        {
          name: 'format and lint',
          command: [node, 'node_modules/@biomejs/biome/bin/biome', 'check', '--error-on-warnings', '.'],
          deadlineMinutes: 1,
        },
      ],
    },
    {
      stages: [
        {
          name: "types of the operator's page",
          command: [node, 'node_modules/vue-tsc/bin/vue-tsc.js', '-p', 'coordinator/dashboard/app/tsconfig.json'],
          deadlineMinutes: 1,
        },
        {
          name: 'bundled tools',
          command: [node, 'dist/test/support/stages/bundled-tools.js', `--count=${tools}`],
          deadlineMinutes: 2,
          count: () => countIn(tools),
        },
        {
          name: 'types',
          command: [node, 'node_modules/typescript-native/bin/tsc', '-p', 'tsconfig.json', '--noEmit'],
          deadlineMinutes: 2,
        },
      ],
      beside: [
        {
          name: 'BioBlend conformance',
          command: [node, 'dist/test/conformance/bioblend.js', `--count=${conformance}`],
          deadlineMinutes: 4,
          keepsPriority: true,
          count: () => countIn(conformance),
        },
        { ...vitest(scratch, 'package', 4), keepsPriority: true },
      ],
    },
    { stages: [vitest(scratch, 'unit', 16), vitest(scratch, 'integration', 16), vitest(scratch, 'e2e', 22)] },
    {
      stages: [
        { name: 'the story', command: [node, 'dist/bin/demo.js', '--story'], deadlineMinutes: 5, ciOnly: true },
        ...majors,
      ],
      beside: [
        {
          name: 'simulator',
          command: [node, 'dist/test/sim/sim.js', '--for', '8m'],
          deadlineMinutes: 10,
          ciOnly: true,
        },
      ],
    },
  ];
}

function vitest(scratch: string, project: string, deadlineMinutes: number): Stage {
  const report = join(scratch, `${project}.json`);
  const reporters = ['--reporter=default', '--reporter=json', `--outputFile.json=${report}`];
  return {
    name: `${project} tests`,
    command: [process.execPath, 'node_modules/vitest/vitest.mjs', 'run', '--project', project, ...reporters],
    deadlineMinutes,
    count: (exitCode) => countOf(report, exitCode),
  };
}
