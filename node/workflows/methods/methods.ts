/** Writes a run's methods paragraph in plain text, from what its jobs have recorded. No I/O. */
import type { JobRecord } from '../../../protocol/account/records.js';
import { pluralise } from '../../../protocol/runtime/text/amounts.js';
import { formatBibtexAsText } from '../../formats/markup/bibtex.js';
import type { Tool } from '../../toolbox/tool.js';
import type { ResolvedWorkflowInvocation } from '../invocations/progress.js';
import { describeSampleChange, listLeftOutSamples } from '../revisions/sample-changes.js';
import { collectRunSoftware, describeStepSoftware, hasRecordedSoftware, type StepSoftware } from './step-software.js';

type FindTool = (job: Pick<JobRecord, 'tool' | 'toolVersion'>) => Pick<Tool, 'name' | 'citations'> | undefined;

/** Galaxy's own operations, such as those on collections, which run no program. */
const BUILT_IN_TOOL = /^__[A-Z_]+__$/;

/** Yields after each job. */
export function* buildMethodsText(run: ResolvedWorkflowInvocation, findTool: FindTool): Generator<void, string> {
  const { record, definition } = run;
  const { steps, incompleteJobCount } = yield* collectRunSoftware(run);
  const references = new Map<string, number>();
  const describeStep = (step: StepSoftware) => {
    const tool = findTool({ tool: step.tool, toolVersion: step.wrapperVersion });
    const cited = new Set(tool?.citations.map(formatCitation).filter(Boolean));
    const numbers = Array.from(cited, (one) => references.getOrInsert(one, references.size + 1));
    const subject = step.label ? `The step "${step.label}"` : 'One step';
    const wrapper = `the Galaxy tool ${tool?.name ?? step.name} (wrapper version ${step.wrapperVersion || 'unknown'})`;
    const isBuiltIn = BUILT_IN_TOOL.test(step.tool) && !hasRecordedSoftware(step);
    const programs = isBuiltIn ? '' : ` with ${describeStepSoftware(step)}`;
    return `${subject} used ${wrapper}${programs}${numbers.length > 0 ? ` [${numbers.join(', ')}]` : ''}.`;
  };
  const day = new Date(record.createdAt).toISOString().slice(0, 10);
  const sentences = [
    `The data were analysed with the Galaxy workflow "${definition.name}", started on ${day}.`,
    ...new Set(steps.map(describeStep)),
    ...describeLeftOutSamples(run),
    ...(incompleteJobCount > 0 || record.ended?.state !== 'scheduled'
      ? [describeIncompleteRun(incompleteJobCount)]
      : []),
  ];
  const list = Array.from(references, ([text, number]) => `[${number}] ${toOneLine(text)}\n`);
  return `${toOneLine(sentences.join(' '))}\n${list.length > 0 ? `\nReferences\n${list.join('')}` : ''}`;
}

function describeLeftOutSamples({ record }: ResolvedWorkflowInvocation): string[] {
  const decisions = Map.groupBy(listLeftOutSamples(record), ({ at, by, reason }) => JSON.stringify([at, by, reason]));
  return [...decisions.values()].flatMap((samples) =>
    samples.slice(0, 1).map(({ name: _, ...decision }) => {
      const text = describeSampleChange({ ...decision, action: 'leave_out', samples: samples.map(({ name }) => name) });
      return /[.!?]$/.test(text) ? text : `${text}.`;
    }),
  );
}

function describeIncompleteRun(jobCount: number): string {
  const jobs = jobCount > 0 ? ` It has ${pluralise(jobCount, 'failed or unfinished job')}.` : '';
  return `The run is not complete, and this text describes only its successful jobs.${jobs}`;
}

function formatCitation({ type, content }: Tool['citations'][number]): string {
  return type === 'doi' ? `https://doi.org/${content}` : formatBibtexAsText(content);
}

/** The text is often printed in a terminal, and has names that other people chose. */
function toOneLine(text: string): string {
  return text.replace(/[\s\p{Cc}]+/gu, ' ').trim();
}
