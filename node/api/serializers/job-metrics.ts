/** Serialises jobs' metrics for Galaxy's API, under Galaxy's names where it has them. */
import type { components } from '@galaxyproject/galaxy-api-client';
import type { JobRecord } from '../../../protocol/account/records.js';
import { formatBytes } from '../../../protocol/runtime/text/amounts.js';
import { FIGURE_METRIC_KEYS, getJobFigures, type JobFigures } from '../../data/provenance/job-figures.js';
import { listSuccessfulRepeats } from '../../data/provenance/recomputed.js';
import { describeVolunteerCheck } from '../../jobs/rules/job-place.js';
import {
  getSubworkflowInvocation,
  iterateStepJobs,
  type ResolvedWorkflowInvocation,
} from '../../workflows/invocations/progress.js';
import { formatGalaxyTime } from './time.js';

type JobMetric = components['schemas']['JobMetric'];
type WorkflowJobMetric = components['schemas']['WorkflowJobMetric'];

interface FigureMetric extends Pick<JobMetric, 'plugin' | 'name' | 'title'> {
  field: Exclude<keyof JobFigures, 'isReused'>;
  format(value: number): string;
  toRaw?(value: number): number;
}

const formatSeconds = (seconds: number) => `${seconds.toFixed(1)} seconds`;
const EPOCH = { plugin: 'core', format: formatGalaxyTime, toRaw: (ms: number) => ms / 1000 };

/** Galaxy's client and scripts know processor time and memory from its plugin `cgroup`, however they are measured. */
const FIGURE_METRICS: readonly FigureMetric[] = [
  { field: 'startedAt', name: 'start_epoch', title: 'Job Start Time', ...EPOCH },
  { field: 'endedAt', name: 'end_epoch', title: 'Job End Time', ...EPOCH },
  {
    field: 'runtimeSeconds',
    plugin: 'core',
    name: 'runtime_seconds',
    title: 'Job Runtime (Wall Clock)',
    format: formatSeconds,
  },
  {
    field: 'cpuSeconds',
    plugin: 'cgroup',
    name: 'cpu.stat.usage_usec',
    title: 'CPU usage time',
    format: (seconds) => `${seconds.toFixed(2)} seconds`,
    toRaw: (seconds) => Math.round(seconds * 1e6),
  },
  {
    field: 'memoryPeakBytes',
    plugin: 'cgroup',
    name: 'memory.peak',
    title: 'Max memory usage recorded',
    format: formatBytes,
  },
  { field: 'inputBytes', plugin: 'core', name: 'input_bytes', title: 'Size of Inputs', format: formatBytes },
  { field: 'outputBytes', plugin: 'core', name: 'output_bytes', title: 'Size of Outputs', format: formatBytes },
];

const METRIC_TITLES: Record<string, string> = {
  galaxy_slots: 'Cores Allocated',
  galaxy_memory_mb: 'Memory Allocated (MB)',
  node: 'Ran on Node',
  volunteer: 'Ran on Volunteer',
  tool_varies: "Tool's Output Varies",
  volunteer_check: "Check of the Volunteer's Result",
  environment: 'Environment',
  runner: 'Batch System',
  external_id: 'Batch System Job ID',
};

const REUSED_METRIC: JobMetric = {
  plugin: 'core',
  name: 'reused',
  title: 'Result Reused',
  value: 'This job ran nothing. The figures are those of the original job.',
  raw_value: '1',
};

/** Each name appears once, so that sums are right. */
export function serializeJobMetrics(record: JobRecord): JobMetric[] {
  const figures = getJobFigures(record);
  const note = figures.isReused ? ' (original job)' : '';
  const metrics = FIGURE_METRICS.flatMap(({ field, plugin, name, title, format, toRaw = Number }): JobMetric[] => {
    const value = figures[field];
    return value === undefined
      ? []
      : [{ plugin, name, title, value: format(value) + note, raw_value: String(toRaw(value)) }];
  });
  if (figures.isReused) metrics.push(REUSED_METRIC);
  const stored = record.outcome?.metrics ?? {};
  for (const [name, value] of Object.entries(stored)) {
    const isRepeated = FIGURE_METRIC_KEYS.includes(name) || metrics.some((one) => one.name === name);
    if (isRepeated || value === null || typeof value === 'object') continue;
    const text = (name === 'volunteer_check' ? describeVolunteerCheck(stored) : undefined) ?? String(value);
    metrics.push({ plugin: 'core', name, title: METRIC_TITLES[name] ?? name, value: text, raw_value: String(value) });
  }
  return metrics;
}

/** As in Galaxy, a subworkflow's step has an index such as `2.0`, so that it is not summed with the outer step 0. */
export function serializeInvocationMetrics(invocation: ResolvedWorkflowInvocation, outer = ''): WorkflowJobMetric[] {
  const { view, definition } = invocation;
  return definition.steps.flatMap((step, index) => {
    const inner = step.type === 'subworkflow' ? getSubworkflowInvocation(invocation, index) : undefined;
    if (inner) return serializeInvocationMetrics(inner, `${outer}${index}.`);
    const jobs = [...iterateStepJobs(invocation, index)].flatMap((job) => [job, ...listSuccessfulRepeats(view, job)]);
    return jobs.flatMap((job) => {
      if (view.isListed?.('job', job.id) === false) return [];
      const place = { job_id: job.id, tool_id: job.tool, step_index: outer === '' ? index : outer + index };
      return serializeJobMetrics(job).map((metric) => ({ ...metric, ...place, step_label: step.label ?? null }));
    });
  });
}
