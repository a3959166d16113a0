/** Runs the study in a bare shell and in Snakemake, on all cores and without a sandbox. */
import { accessSync, constants, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join, resolve } from 'node:path';
import { measureDurationMs } from '../grow/node-process.js';
import { findExecutableInPath, readProcessCpuTimes, spawnBenchProcess } from '../transfer/programs.js';
import { buildStepCommand, getSampleText, STUDY_LOG_TEXTS, type StudyPlan } from './tools.js';

export interface ReferenceRun {
  wallMs: number;
  cpuMs: number;
}

const CORES = String(availableParallelism());

/** @throws If Snakemake is neither named by `SNAKEMAKE` nor on `PATH`. */
export function findSnakemake(): string {
  const path = resolve(process.env.SNAKEMAKE || findExecutableInPath('snakemake') || 'snakemake');
  try {
    accessSync(path, constants.X_OK);
    return path;
  } catch (cause) {
    throw new Error(
      'The cases "standalone" and "member" need Snakemake. Install it with "pip install snakemake", and put it on PATH or set SNAKEMAKE to its path. The other cases run with --only.',
      { cause },
    );
  }
}

export function runStudyInShell(plan: StudyPlan, folder: string): Promise<ReferenceRun> {
  const lines = listSteps(plan).map((step) => {
    const command = buildFileCommand(plan, step, '@');
    return `mkdir s${step} && seq 0 ${plan.samples - 1} | xargs -P ${CORES} -I@ bash -c '${command}'`;
  });
  return runAndVerify(plan, folder, 'bash', ['-c', `cd "$0" && ${lines.join(' && ')}`, folder]);
}

export function runStudyInSnakemake(plan: StudyPlan, folder: string, program: string): Promise<ReferenceRun> {
  const { tool, samples, steps } = plan;
  const files = (step: number) => tool.mates.map((mate) => `"s${step}/{i}.${mate}"`).join(', ');
  const rules = listSteps(plan).map((step) =>
    [
      `rule r${step}:`,
      `  input: ${files(step - 1)}`,
      `  output: ${files(step)}`,
      ...(tool.hasLogs ? [`  log: "s${step}/{i}.stdout", "s${step}/{i}.stderr"`] : []),
      `  shell: "${buildFileCommand(plan, step, '{wildcards.i}')}"`,
    ].join('\n'),
  );
  const snakefile = join(folder, 'Snakefile');
  mkdirSync(folder, { recursive: true });
  writeFileSync(
    snakefile,
    [`rule all:\n  input: expand([${files(steps)}], i=range(${samples}))`, ...rules, ''].join('\n'),
  );
  // The default scheduler solves a linear program in each round, which is far slower for so many small jobs.
  const flags = ['--snakefile', snakefile, '--directory', folder, '--cores', CORES, '--scheduler', 'greedy', '--quiet'];
  return runAndVerify(plan, folder, program, flags);
}

const listSteps = ({ steps }: StudyPlan) => Array.from({ length: steps }, (_, index) => index + 1);

function buildFileCommand({ tool }: StudyPlan, step: number, sample: string): string {
  const inStep = (number: number) => (ending: string) => `s${number}/${sample}.${ending}`;
  const command = buildStepCommand(tool, inStep(step - 1), inStep(step));
  return tool.hasLogs ? `exec > ${inStep(step)('stdout')} 2> ${inStep(step)('stderr')}; ${command}` : command;
}

async function runAndVerify(plan: StudyPlan, folder: string, program: string, args: string[]): Promise<ReferenceRun> {
  const { tool, samples, steps } = plan;
  const path = (step: number, sample: number, ending: string) => join(folder, `s${step}`, `${sample}.${ending}`);
  mkdirSync(join(folder, 's0'), { recursive: true });
  for (let sample = 0; sample < samples; sample++)
    for (const mate of tool.mates) writeFileSync(path(0, sample, mate), getSampleText(plan, sample, mate, 0));
  const before = readProcessCpuTimes('self').endedChildren;
  const wallMs = await measureDurationMs(() => spawnBenchProcess(program, args).done());
  const cpuMs = (readProcessCpuTimes('self').endedChildren - before) * 1000;
  const logs = tool.hasLogs ? Object.entries(STUDY_LOG_TEXTS).map(([name, text]) => [name, `${text}\n`] as const) : [];
  for (let sample = 0; sample < samples; sample++) {
    const results = tool.mates.map((mate) => [mate, getSampleText(plan, sample, mate, steps)] as const);
    for (const [ending, text] of [...results, ...logs])
      if (readFileSync(path(steps, sample, ending), 'utf8') !== text)
        throw new Error(`${program} wrote a wrong ${path(steps, sample, ending)}.`);
  }
  return { wallMs, cpuMs };
}
