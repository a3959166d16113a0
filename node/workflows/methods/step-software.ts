/** This folder says which software a run's steps used, for its methods paragraph, report and BioCompute Object. No I/O. */
import { pluralise } from '../../../protocol/runtime/text/amounts.js';
import { describeRanSoftware, getRanSoftware, type RanSoftware } from '../../data/provenance/job-programs.js';
import { listSuccessfulRepeats } from '../../data/provenance/recomputed.js';
import { flattenInvocations, iterateStepJobs, type ResolvedWorkflowInvocation } from '../invocations/progress.js';

export interface StepSoftware {
  label: string | undefined;
  /** The tool's id in the toolbox, and the one that the workflow shows. They differ for a user-defined tool. */
  tool: string;
  name: string;
  wrapperVersion: string;
  /** What the successful jobs ran. There are several if the jobs ran on machines with different programs. */
  variants: { software: RanSoftware | undefined; jobCount: number }[];
}

export interface RunSoftware {
  /** The steps that have a successful job, those of subworkflows last. */
  steps: StepSoftware[];
  /** The number of jobs that have failed or not finished. */
  incompleteJobCount: number;
}

/** Yields after each job. */
export function* collectRunSoftware(run: ResolvedWorkflowInvocation): Generator<void, RunSoftware> {
  const steps = new Map<string, StepSoftware>();
  const variants = new Map<string, StepSoftware['variants'][number]>();
  let incompleteJobCount = 0;
  for (const one of flattenInvocations(run)) {
    for (const [index, { label, tool }] of one.definition.steps.entries()) {
      // A result that was computed again may come from other programs.
      const jobs = iterateStepJobs(one, index).flatMap((job) => [job, ...listSuccessfulRepeats(one.view, job)]);
      for (const job of jobs) {
        yield;
        if (one.view.isListed?.('job', job.id) === false || job.outcome?.state === 'skipped') continue;
        if (job.outcome?.state !== 'ok') {
          incompleteJobCount += 1;
          continue;
        }
        // A repaired job may have another version of the wrapper.
        const stepKey = JSON.stringify([one.record.id, index, job.tool, job.toolVersion]);
        const name = (tool?.uuid === job.tool && tool.id) || job.tool;
        const step = steps.getOrInsert(stepKey, {
          label: label || undefined,
          tool: job.tool,
          name,
          wrapperVersion: job.toolVersion,
          variants: [],
        });
        const software = getRanSoftware(job);
        const variant = variants.getOrInsert(stepKey + JSON.stringify(software), { software, jobCount: 0 });
        if (variant.jobCount++ === 0) step.variants.push(variant);
      }
    }
  }
  return { steps: [...steps.values()], incompleteJobCount };
}

/** Like `collectRunSoftware`, for a document that is built in one piece. */
export function listStepSoftware(run: ResolvedWorkflowInvocation): StepSoftware[] {
  const collecting = collectRunSoftware(run);
  for (;;) {
    const next = collecting.next();
    if (next.done) return next.value.steps;
  }
}

export function hasRecordedSoftware({ variants }: StepSoftware): boolean {
  return variants.some(({ software }) => software !== undefined);
}

/** Returns a phrase such as `bwa 0.7.17 (from conda) in 94 jobs, and bwa 0.7.18 (from conda) in 2 jobs`. */
export function describeStepSoftware({ variants }: StepSoftware): string {
  const count = (jobCount: number) => (variants.length > 1 ? ` in ${pluralise(jobCount, 'job')}` : '');
  return variants.map(({ software, jobCount }) => describeRanSoftware(software) + count(jobCount)).join(', and ');
}
