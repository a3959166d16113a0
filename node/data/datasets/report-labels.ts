/** Rewrites the directives of a report that a tool wrote. They name the job's inputs and outputs, but the client needs ids. */
import type { JobRecord } from '../../../protocol/account/kinds/job.js';

type ReportJob = Pick<JobRecord, 'id' | 'inputs' | 'outputs' | 'outputCollections'>;

const BLOCK = /```galaxy[ \t]*\r?\n[\s\S]*?(```|$)/g;
/** A directive on its own line. The closing bracket is optional, so that no line is scanned twice. */
const DIRECTIVE = /^([ \t]*)(\w+)\(([^)\n]*)(\)?)/gm;
const LABEL = /\b(input|output)\s*=\s*(?:"([^"]*)"|'([^']*)'|([^\s,]+))/;
const JOB_DIRECTIVES = new Set(['job_metrics', 'job_parameters', 'tool_stderr', 'tool_stdout']);

/** A directive with an unknown label is left as it is, and the client reports it. */
export function resolveToolReport(markdown: string, job: ReportJob): string {
  const resolveDirective = (whole: string, indent: string, name: string, given: string, end: string) =>
    end === '' ? whole : `${indent}${name}(${resolveArguments(job, name, given)})`;
  return markdown.replace(BLOCK, (block) => block.replace(DIRECTIVE, resolveDirective));
}

/** Yields each complete directive of a report, with the text between its brackets. */
export function* iterateReportDirectives(markdown: string): Generator<{ line: string; given: string }> {
  for (const [block] of markdown.matchAll(BLOCK))
    for (const [line, , , given = '', end] of block.matchAll(DIRECTIVE)) if (end) yield { line: line.trim(), given };
}

/** Returns the first argument, such as `output=plot`, that a resolved report still has because its label is unknown. */
export function findUnresolvedLabel(resolved: string): string | undefined {
  return iterateReportDirectives(resolved)
    .filter(({ given }) => !/_id\s*=/.test(given))
    .map(({ given }) => LABEL.exec(given)?.[0])
    .find((argument) => argument !== undefined);
}

function resolveArguments(job: ReportJob, directive: string, given: string): string {
  if (JOB_DIRECTIVES.has(directive) && !given.includes('job_id'))
    return given.trim() === '' ? `job_id=${job.id}` : `job_id=${job.id}, ${given}`;
  const [argument, side, ...spellings] = LABEL.exec(given) ?? [];
  if (argument === undefined) return given;
  const label = spellings.find((one) => one !== undefined) ?? '';
  return given.replace(argument, () => (side === 'input' ? findInput : findOutput)(job, label) ?? argument);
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
