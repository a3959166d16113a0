/** The commands for benchmarks of jobs, workflows and tools. */

import { type Command, Option } from 'commander';
import { benchCourse, COURSE_BENCH_TARGETS, type CourseBenchOptions, PHAGE_READS_FOLDER } from '../bench-course.js';
import { benchDispatch, probeDispatch } from '../bench-dispatch.js';
import { benchPool, POOL_BENCH_PARTS, POOL_BENCH_TARGETS, type PoolBenchOptions } from '../bench-pool.js';
import { benchSamplesPage, SAMPLES_BENCH_TARGETS, type SamplesBenchOptions } from '../bench-samples.js';
import { benchStudy, STUDY_BENCH_CASES, STUDY_BENCH_TARGETS, type StudyBenchOptions } from '../bench-study.js';
import {
  benchThousandUsers,
  THOUSAND_USERS_CASES,
  THOUSAND_USERS_RELEASES,
  type ThousandUsersOptions,
} from '../bench-thousand.js';
import { benchTools } from '../bench-tools.js';
import { benchWorkflows, type WorkflowsBenchOptions } from '../bench-workflows.js';
import { getBenchMachineInfo } from '../machine.js';
import { STUDY_TOOLS } from '../study/tools.js';
import { JOBS_PER_TEST_USER_MAX, LOAD_TEST_USERS_MAX } from '../thousand/user.js';
import {
  addBenchmark,
  type CommonOptions,
  interrupted,
  parseCount,
  parseCountUpTo,
  printReport,
  say,
} from './common.js';

export function addJobBenchmarks(program: Command): void {
  addBenchmark(program, 'dispatch')
    .description('Measure job dispatch latency, CPU time per job, and jobs accepted per second.')
    .addHelpText('after', '\nExample:\n  npm run bench -- dispatch')
    .action(async (options: CommonOptions) => {
      const machine = getBenchMachineInfo();
      const notes: string[] = [];
      const rows = await benchDispatch({ runs: options.runs, onSkipped: (note) => notes.push(note) });
      printReport({ bench: 'dispatch', machine, rows, notes, probes: await probeDispatch() }, options);
    });

  addBenchmark(program, 'study', { runs: 1 })
    .description('Send many samples through trivial steps on a node, and compare with Snakemake and a smaller study.')
    .option('--samples <count>', 'number of samples; the smaller study has a tenth', parseCountUpTo(5000), 1000)
    .option('--steps <count>', 'number of consecutive steps', parseCountUpTo(100), 8)
    .addOption(new Option('--tool <name>', "each step's tool").choices(Object.keys(STUDY_TOOLS)).default('single'))
    .option('--earlier <count>', 'number of pairs that the old account has', parseCount, 30_000)
    .option('--idle-seconds <count>', 'how long the other user works on the idle node', parseCount, 20)
    .addOption(new Option('--only <cases...>', 'run only these cases').choices(STUDY_BENCH_CASES))
    .addHelpText('after', '\nExample:\n  SNAKEMAKE=venv/bin/snakemake npm run bench -- study --samples 250 --tool pair')
    .action(async (options: CommonOptions & StudyBenchOptions) => {
      const machine = getBenchMachineInfo();
      const measured = await benchStudy(options, { say, signal: interrupted.signal });
      printReport({ bench: 'study', machine, ...measured, notes: [STUDY_BENCH_TARGETS] }, options);
    });

  addBenchmark(program, 'samples')
    .description("Open the page of a run's samples in Chromium, for a study and for one of a tenth of its size.")
    .option('--samples <count>', 'number of samples of the larger study', parseCountUpTo(5000), 1000)
    .option('--steps <count>', 'number of consecutive steps', parseCountUpTo(100), 4)
    .addHelpText('after', '\nExample:\n  npm run bench -- samples --steps 8')
    .action(async (options: CommonOptions & SamplesBenchOptions) => {
      const machine = getBenchMachineInfo();
      const rows = await benchSamplesPage(options, { say, signal: interrupted.signal });
      printReport({ bench: 'samples', machine, rows, notes: [SAMPLES_BENCH_TARGETS] }, options);
    });

  addBenchmark(program, 'pool', { runs: 1 })
    .description("Measure a workflow's speed-up with volunteers, and the rate through a relay. The relay needs root.")
    .option('--samples <count>', "number of the workflow's samples", parseCountUpTo(1000), 96)
    .option('--seconds <count>', 'how long each job sleeps', parseCount, 3)
    .option('--wave-seconds <count>', 'how long each job of the wave sleeps', parseCount, 30)
    .addOption(new Option('--only <parts...>', 'run only these parts').choices(POOL_BENCH_PARTS))
    .addHelpText('after', '\nExample:\n  npm run bench -- pool --json')
    .action(async (options: CommonOptions & PoolBenchOptions) => {
      const machine = getBenchMachineInfo();
      const rows = await benchPool(options, { say, signal: interrupted.signal });
      printReport({ bench: 'pool', machine, rows, notes: [POOL_BENCH_TARGETS] }, options);
    });

  addBenchmark(program, 'course', { runs: 1 })
    .description('Let students at three institutions call variants, with and without the reuse of published results.')
    .option('--students <count>', 'number of students, split evenly over the institutions', parseCountUpTo(300), 30)
    .option('--reads <folder>', 'the folder with reads_1.fq.gz and reads_2.fq.gz', PHAGE_READS_FOLDER)
    .addHelpText('after', '\nExample:\n  npm run bench -- course --json')
    .action(async (options: CommonOptions & CourseBenchOptions) => {
      const machine = getBenchMachineInfo();
      const rows = await benchCourse(options, { say, signal: interrupted.signal });
      printReport({ bench: 'course', machine, rows, notes: [COURSE_BENCH_TARGETS] }, options);
    });

  addBenchmark(program, 'thousand', { runs: 1 })
    .description('Load-test three nodes with many concurrent users; repeat with a handler and a node killed midway.')
    .option(
      '--users <count>',
      'number of users, split evenly over the nodes',
      parseCountUpTo(LOAD_TEST_USERS_MAX),
      1000,
    )
    .option('--jobs <count>', 'jobs per user', parseCountUpTo(JOBS_PER_TEST_USER_MAX), 10)
    .addOption(new Option('--only <cases...>', 'run only these cases').choices(THOUSAND_USERS_CASES))
    .addOption(
      new Option('--against <release>', 'compare the cases cpu, page and accept with a release').choices(
        THOUSAND_USERS_RELEASES,
      ),
    )
    .addHelpText('after', '\nExample:\n  npm run bench -- thousand --users 30 --jobs 3')
    .action(
      async (
        options: CommonOptions & Pick<ThousandUsersOptions, 'users' | 'jobs' | 'only' | 'against'>,
        command: Command,
      ): Promise<void> => {
        const machine = getBenchMachineInfo();
        const ratioRuns = command.getOptionValueSource('runs') === 'default' ? 3 : options.runs;
        const { rows, faults, notes } = await benchThousandUsers({
          ...options,
          ratioRuns,
          say,
          signal: interrupted.signal,
        });
        printReport({ bench: 'thousand', machine, rows, notes: [...faults, ...notes] }, options);
        if (faults.length > 0) process.exitCode = 1;
      },
    );

  addBenchmark(program, 'workflows', { runs: 1 })
    .description("Measure another user's API latency while a large workflow is scheduled over a long list.")
    .option('--steps <count>', 'number of sequential steps', parseCount, 1000)
    .option('--elements <count>', 'elements of the list', parseCount, 1000)
    .option('--seconds <count>', 'maximum time to wait for scheduling', parseCount, 60)
    .addHelpText('after', '\nExample:\n  npm run bench -- workflows --steps 100')
    .action(async (options: CommonOptions & Omit<WorkflowsBenchOptions, 'runs'>) => {
      const machine = getBenchMachineInfo();
      printReport({ bench: 'workflows', machine, rows: await benchWorkflows(options, interrupted.signal) }, options);
    });

  addBenchmark(program, 'tools')
    .description(
      'Measure loading thousands of tool wrappers, starting a node with them, and rendering their templates.',
    )
    .option('--wrappers <count>', 'number of wrappers to generate and load', parseCount, 3000)
    .option('--seed <number>', 'random seed for the generated wrappers', parseCount, 1)
    .addHelpText('after', '\nExample:\n  npm run bench -- tools --json')
    .action(async (options: CommonOptions & { wrappers: number; seed: number }): Promise<void> => {
      const machine = getBenchMachineInfo();
      const { runs, wrappers, seed } = options;
      const measured = await benchTools({ runs, wrappers, seed, say, signal: interrupted.signal });
      printReport({ bench: 'tools', machine, ...measured }, options);
    });
}
