/** Rewrites the directives of a report that a tool wrote. They name the job's inputs and outputs, but the client needs ids. */
import type { JobRecord } from '../../../protocol/account/kinds/job.js';
import { findArgument, iterateDirectives, replaceArgument, rewriteDirectives } from './report-directives.js';

type ReportJob = Pick<JobRecord, 'id' | 'inputs' | 'outputs' | 'outputCollections'>;

const BLOCK = /```galaxy[ \t]*\r?\n[\s\S]*?(```|$)/g;
const LABEL = /^(?:input|output)$/;
const JOB_DIRECTIVES = new Set(['job_metrics', 'job_parameters', 'tool_stderr', 'tool_stdout']);

/** A directive with an unknown label is left as it is, and the client reports it. */
export function resolveToolReport(markdown: string, job: ReportJob): string {
  return markdown.replace(BLOCK, (block) =>
    rewriteDirectives(block, (name, given) => resolveArguments(job, name, given)),
  );
}

/** Returns the first label that a resolved report still has, because its job does not know it. */
export function findUnresolvedLabel(resolved: string): string | undefined {
  return resolved
    .matchAll(BLOCK)
    .flatMap(([block]) => iterateDirectives(block))
    .map(({ given }) => (findArgument(given, /_id$/) ? undefined : findArgument(given, LABEL)?.value))
    .find((label) => label !== undefined);
}

function resolveArguments(job: ReportJob, directive: string, given: string): string {
  if (JOB_DIRECTIVES.has(directive) && !given.includes('job_id'))
    return given.trim() === '' ? `job_id=${job.id}` : `job_id=${job.id}, ${given}`;
  const label = findArgument(given, LABEL);
  const id = label && (label.name === 'input' ? findInput : findOutput)(job, label.value);
  return label && id ? replaceArgument(given, label, id) : given;
}

function findInput({ inputs }: ReportJob, label: string): string | undefined {
  const item = Object.hasOwn(inputs, label) ? inputs[label]?.[0] : undefined;
  return item && `${item.kind === 'dataset' ? 'history_dataset_id' : 'history_dataset_collection_id'}=${item.id}`;
}

function findOutput({ outputs, outputCollections = {} }: ReportJob, label: string): string | undefined {
  if (Object.hasOwn(outputs, label)) return `history_dataset_id=${outputs[label]}`;
  return Object.hasOwn(outputCollections, label)
    ? `history_dataset_collection_id=${outputCollections[label]}`
    : undefined;
}
