/**
 * Builds an invocation's Markdown report from the workflow's template, or from Galaxy's default one. References to the
 * invocation and to labelled inputs, outputs and steps are replaced by the ids that the client needs. No I/O.
 */

import type { InvocationInput } from '../../../protocol/account/records.js';
import {
  findArgument,
  iterateDirectives,
  replaceArgument,
  rewriteDirectives,
} from '../../data/datasets/report-directives.js';
import { escapeMarkdown } from '../../formats/markup/inert-text.js';
import { isObject } from '../../toolbox/parameters/data-reference.js';
import { isInputStepType } from '../check.js';
import type { WorkflowDefinition, WorkflowStep } from '../definition.js';
import { buildProgramsSection } from '../methods/report-section.js';
import { describeSampleChanges } from '../revisions/sample-changes.js';
import { listWorkflowVersions } from '../versions.js';
import {
  getExistingStepJobs,
  getFirstImplicitCollectionId,
  type ResolvedWorkflowInvocation,
  resolveStepOutput,
} from './progress.js';

type Kind = 'input' | 'output' | 'step';

const DEFAULT_REPORT = `## Workflow Inputs
\`\`\`galaxy
invocation_inputs()
\`\`\`

## Workflow Outputs
\`\`\`galaxy
invocation_outputs()
\`\`\`

## Workflow
\`\`\`galaxy
workflow_display()
\`\`\`
`;

/**
 * How a report names the jobs of a mapped step:
 * - `first`: only that job. A page shares the items that it names, and its readers cannot list jobs.
 * - `group`: by one of the step's output collections, as Galaxy's API does.
 * - `each`: in a section per job, because Galaxy's client rejects a directive without a `job_id`.
 */
export type MappedJobsNaming = 'first' | 'group' | 'each';

/** Number of jobs of one step, and of a whole report, that get a section. Each costs the page several requests. */
const STEP_SECTIONS_MAX = 24;
const REPORT_SECTIONS_MAX = 240;

export function buildInvocationReport(
  invocation: ResolvedWorkflowInvocation,
  naming: MappedJobsNaming = 'first',
): string {
  const coversAllJobs = naming === 'group';
  const { view, record, definition } = invocation;
  const { report, rest } = definition;
  const stored = view.get('workflow', record.workflow);
  const workflow = (record.parent ? undefined : stored?.name) ?? definition.name;
  const title =
    isObject(rest.report) && typeof rest.report.title === 'string'
      ? rest.report.title
      : `Workflow Execution Report: ${workflow}`;
  // Pass the version number if it is not the latest, or the client would show steps that were not run.
  const older = stored ? listWorkflowVersions(view, stored.id).slice(0, -1) : [];
  const version = older.findIndex(({ id }) => id === record.version);
  const markdown = report?.trim() ? report : `# ${title}\n\n${DEFAULT_REPORT}`;
  const named = (text: string) =>
    rewriteDirectives(text, (name, given) => {
      const isVersioned = version >= 0 && /^workflow_(display|image)$/.test(name) && !given.includes('workflow_');
      return `${argumentsFor(invocation, name, given.trim(), coversAllJobs)}${isVersioned ? `, workflow_checkpoint=${version}` : ''}`;
    });
  const resolved = (naming === 'each' ? repeatForMappedJobs(invocation, markdown) : markdown)
    .replace(
      /(```galaxy[ \t]*\n)([\s\S]*?)(```)/g,
      (_, start: string, text: string, end: string) => start + named(text) + end,
    )
    .replace(/```vega[ \t]*\n[\s\S]*?```/g, (block) => resolveChartData(invocation, block))
    .replace(/(\$\{galaxy )([^}]*)(\}?)/g, (whole, start: string, text: string, end: string) =>
      end === '' ? whole : start + named(text) + end,
    )
    .concat(buildProgramsSection(invocation));
  const changes = describeSampleChanges(record).map((text) => `- ${escapeMarkdown(text.replace(/\s+/g, ' '))}\n`);
  return changes.length === 0 ? resolved : `${resolved}\n\n## Changes of samples\n\n${changes.join('')}`;
}

/**
 * Converts an invocation report to the text of a page. A page's readers cannot access the invocation, so the first
 * lists of inputs and outputs are expanded to the individual items.
 */
export function convertInvocationReportToPageText(invocation: ResolvedWorkflowInvocation): string {
  const section = (kind: 'input' | 'output') =>
    invocation.definition.steps
      .flatMap((step, index) => {
        const inputs = isInputStepType(step.type) ? [{ output: 'output', label: step.label }] : [];
        return (kind === 'input' ? inputs : step.outputs).flatMap(({ output, label }) => {
          const resolved = resolveStepOutput(invocation, index, output);
          if (!label || resolved.is !== 'known') return [];
          if (resolved.value.kind === 'value') return `#### ${label}\n\n    ${JSON.stringify(resolved.value.value)}\n`;
          const item = resolved.value.kind === 'dataset' ? 'history_dataset' : 'history_dataset_collection';
          return `#### ${label}\n\`\`\`galaxy\n${item}_display(${item}_id=${resolved.value.id})\n\`\`\`\n`;
        });
      })
      .join('\n');
  return buildInvocationReport(invocation)
    .replace(/```galaxy\s+invocation_inputs\(invocation_id=\w+\)\s*```/, () => section('input'))
    .replace(/```galaxy\s+invocation_outputs\(invocation_id=\w+\)\s*```/, () => section('output'));
}

/** Matches the address of a Vega chart's data that refers to a label: `"url": "output:Fold changes"`. */
const CHART_DATA = /"url"\s{0,9}:\s{0,9}"(input|output):([^"\n]{1,255})"/g;

/** Points a chart at the datasets of this run. If one is missing, a sentence replaces the chart, which would be blank. */
function resolveChartData(invocation: ResolvedWorkflowInvocation, block: string): string {
  let isComplete = true;
  const resolved = block.replace(CHART_DATA, (whole, kind: 'input' | 'output', label: string) => {
    const item = labelled(invocation, kind, label);
    if (item?.kind === 'dataset') return `"url": "/api/datasets/${item.id}/display"`;
    isComplete = false;
    return whole;
  });
  return isComplete ? resolved : '*A chart is not shown, because the run has no dataset with the label that it names.*';
}

/** The arguments that refer to a label: `output="mapped"`, `step='map'`, `input=reads`. */
const NAMED = /^(?:input|output|step)$/;
/** The arguments that refer to a stored item. A `visualization_id` is a plugin's name. */
const ITEM_ID = /^(?!visualization_id$)\w+_id$/;
/** A block of directives, or a directive within a line. The end is optional, so that no text is scanned twice. */
const DIRECTIVE_PLACE = /```galaxy[ \t]*\r?\n[\s\S]*?(?:```|$)|\$\{galaxy [^}]*/g;

const REPORT_ERRORS_MAX = 20;

/**
 * Lists the directives of a report that no run can resolve, because of an unknown label or a malformed id. A well-formed
 * id is not looked up, so the list does not reveal whether an item exists.
 */
export function listReportErrors({
  report = '',
  steps,
}: Pick<WorkflowDefinition, 'report' | 'steps'>): { error: string; line: string }[] {
  const stepLabels = new Set(steps.map(({ label }) => label));
  const outputLabels = new Set(steps.flatMap(({ outputs }) => outputs.map(({ label }) => label)));
  const describeProblem = (given: string) => {
    const id = findArgument(given, ITEM_ID)?.value;
    if (id !== undefined) return /^[0-9a-f]{16,}$/.test(id) ? undefined : `"${id.slice(0, 100)}" is not a valid id.`;
    const label = findArgument(given, NAMED);
    if (label === undefined || (label.name === 'output' ? outputLabels : stepLabels).has(label.value)) return undefined;
    return `The workflow has no ${label.name} with the label "${label.value.slice(0, 100)}".`;
  };
  return report
    .matchAll(DIRECTIVE_PLACE)
    .flatMap(([place]) => iterateDirectives(place))
    .flatMap(({ line, given }) => {
      const error = describeProblem(given);
      return error ? [{ error, line: line.slice(0, 500) }] : [];
    })
    .take(REPORT_ERRORS_MAX)
    .toArray();
}

/** Repeats each block that names a mapped step, once for each of its jobs. */
function repeatForMappedJobs(invocation: ResolvedWorkflowInvocation, markdown: string): string {
  let left = REPORT_SECTIONS_MAX;
  return markdown.replace(/```galaxy[ \t]*\n[\s\S]*?```/g, (block) => {
    const found = findArgument(block, ITEM_ID) ? undefined : findArgument(block, NAMED);
    if (found?.name !== 'step') return block;
    const step = invocation.definition.steps.findIndex(({ label }) => label === found.value);
    const jobs = getExistingStepJobs(invocation, step);
    if (jobs.length < 2) return block;
    const shown = jobs.slice(0, Math.max(1, Math.min(STEP_SECTIONS_MAX, left)));
    left -= shown.length;
    const samples = listStepSamples(invocation, step, jobs.length);
    const sections = shown.map((job, index) => {
      const title = [`Job ${index + 1} of ${jobs.length}`, ...samples.slice(index, index + 1)].join(': ');
      return `**${title}**\n\n${replaceArgument(block, found, `job_id=${job}`)}`;
    });
    if (shown.length < jobs.length) sections.push('The other jobs are under **Steps** on the page of this run.');
    return `\n${sections.join('\n\n')}\n`;
  });
}

/** Returns the identifiers that a step maps over, if each has one job. Markdown's characters become entities. */
function listStepSamples({ view, record }: ResolvedWorkflowInvocation, step: number, jobCount: number): string[] {
  const collection = getFirstImplicitCollectionId(record, step);
  const elements = collection && view.get('collection', collection)?.elements;
  if (!elements || elements.length !== jobCount) return [];
  return elements.map(({ identifier }) => identifier.replace(/[^\p{L}\p{N}]/gu, (one) => `&#${one.codePointAt(0)};`));
}

/**
 * Rewrites a directive's arguments to ids: an input or output label to its data, a step label to its job, and no label
 * to the invocation.
 */
function argumentsFor(
  invocation: ResolvedWorkflowInvocation,
  name: string,
  given: string,
  coversAllJobs: boolean,
): string {
  if (findArgument(given, /_id$/)) return given;
  const found = findArgument(given, NAMED);
  const id = found && idOf(invocation, found.name as Kind, found.value, coversAllJobs);
  if (found === undefined || id === undefined) return withFirst(ownId(invocation, name), given);
  return withFirst(id, replaceArgument(given, found, ''));
}

function withFirst(first: string, others: string): string {
  const rest = others.replace(/^[\s,]+|(?<![\s,])[\s,]+$/g, '');
  return rest === '' ? first : `${first}, ${rest}`;
}

function ownId({ record }: ResolvedWorkflowInvocation, name: string): string {
  if (name.startsWith('workflow_')) return `workflow_id=${record.workflow}`;
  return name === 'history_link' ? `history_id=${record.history}` : `invocation_id=${record.id}`;
}

function idOf(
  invocation: ResolvedWorkflowInvocation,
  kind: Kind,
  label: string,
  coversAllJobs: boolean,
): string | undefined {
  if (kind === 'step') {
    const step = invocation.definition.steps.findIndex((one) => one.label === label);
    const collection = coversAllJobs && getFirstImplicitCollectionId(invocation.record, step);
    if (collection) return `implicit_collection_jobs_id=${collection}`;
    const [job] = step < 0 ? [] : getExistingStepJobs(invocation, step);
    return job && `job_id=${job}`;
  }
  const item = labelled(invocation, kind, label);
  if (item === undefined || item.kind === 'value') return undefined;
  return item.kind === 'dataset' ? `history_dataset_id=${item.id}` : `history_dataset_collection_id=${item.id}`;
}

function labelled(
  invocation: ResolvedWorkflowInvocation,
  kind: 'input' | 'output',
  label: string,
): InvocationInput | undefined {
  for (const [index, step] of invocation.definition.steps.entries()) {
    const output = kind === 'input' ? inputLabelled(step, label) : outputLabelled(step, label);
    if (output === undefined) continue;
    const resolved = resolveStepOutput(invocation, index, output);
    if (resolved.is === 'known') return resolved.value;
  }
  return undefined;
}

/** Returns the name of an input step's only output, if the step has this label. */
function inputLabelled(step: WorkflowStep, label: string): string | undefined {
  return step.label === label ? 'output' : undefined;
}

function outputLabelled({ outputs }: WorkflowStep, label: string): string | undefined {
  return outputs.find((one) => one.label === label)?.output;
}
