/**
 * The report of an invocation: the workflow's own, or the one that Galaxy writes where there is none. What stands there
 * of "this invocation" and of its outputs by label gets the ids that the client shows things by. Pure.
 */
import type { InvocationInput } from '../../../protocol/account/records.js';
import { isObject } from '../../toolbox/parameters/data-reference.js';
import { isInput } from '../check.js';
import type { WorkflowStep } from '../definition.js';
import { versionsOf } from '../versions.js';
import { type Invocation, jobsIn, outputOf } from './progress.js';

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

export function reportOf(invocation: Invocation): string {
  const { view, record, definition } = invocation;
  const { report, rest } = definition;
  const stored = view.get('workflow', record.workflow);
  const workflow = (record.parent ? undefined : stored?.name) ?? definition.name;
  const title =
    isObject(rest.report) && typeof rest.report.title === 'string'
      ? rest.report.title
      : `Workflow Execution Report: ${workflow}`;
  // Without the number of an older version, the client would show steps that were not run.
  const older = stored ? versionsOf(view, stored.id).slice(0, -1) : [];
  const version = older.findIndex(({ id }) => id === record.version);
  const markdown = report?.trim() ? report : `# ${title}\n\n${DEFAULT_REPORT}`;
  // The patterns also match without their closing bracket. Otherwise each unclosed one would scan the rest of the text.
  const named = (text: string) =>
    text.replace(/\b(\w+)\(([^)]*)(\)?)/g, (whole, name: string, given: string, end: string) => {
      if (end === '') return whole;
      const isVersioned = version >= 0 && /^workflow_(display|image)$/.test(name) && !given.includes('workflow_');
      return `${name}(${argumentsFor(invocation, name, given.trim())}${isVersioned ? `, workflow_checkpoint=${version}` : ''})`;
    });
  return markdown
    .replace(
      /(```galaxy[ \t]*\n)([\s\S]*?)(```)/g,
      (_, start: string, text: string, end: string) => start + named(text) + end,
    )
    .replace(/(\$\{galaxy )([^}]*)(\}?)/g, (whole, start: string, text: string, end: string) =>
      end === '' ? whole : start + named(text) + end,
    );
}

/**
 * The report as the text of a page. Its readers cannot read the invocation, so the lists of inputs and outputs are
 * written out, where they first occur, as the items that they contain.
 */
export function reportPage(invocation: Invocation): string {
  const section = (kind: 'input' | 'output') =>
    invocation.definition.steps
      .flatMap((step, index) => {
        const inputs = isInput(step.type) ? [{ output: 'output', label: step.label }] : [];
        return (kind === 'input' ? inputs : step.outputs).flatMap(({ output, label }) => {
          const made = outputOf(invocation, index, output);
          if (!label || made.is !== 'known') return [];
          if (made.value.kind === 'value') return `#### ${label}\n\n    ${JSON.stringify(made.value.value)}\n`;
          const item = made.value.kind === 'dataset' ? 'history_dataset' : 'history_dataset_collection';
          return `#### ${label}\n\`\`\`galaxy\n${item}_display(${item}_id=${made.value.id})\n\`\`\`\n`;
        });
      })
      .join('\n');
  return reportOf(invocation)
    .replace(/```galaxy\s+invocation_inputs\(invocation_id=\w+\)\s*```/, () => section('input'))
    .replace(/```galaxy\s+invocation_outputs\(invocation_id=\w+\)\s*```/, () => section('output'));
}

/** How a call names something of the invocation: `output="mapped"`, `step='map'`, `input=reads`. */
const NAMED = /\b(input|output|step)\s*=\s*(?:"([^"]*)"|'([^']*)'|([^\s,]+))/;

/** `output="mapped"` is the dataset with that label, `step="map"` the job of that step; without any word it is this invocation. */
function argumentsFor(invocation: Invocation, name: string, given: string): string {
  if (/\b\w+_id\s*=/.test(given)) return given;
  const found = NAMED.exec(given);
  const id = found ? idOf(invocation, found[1] as Kind, found[2] ?? found[3] ?? found[4] ?? '') : undefined;
  if (found === null || id === undefined) return withFirst(ownId(invocation, name), given);
  return withFirst(id, given.replace(found[0], ''));
}

function withFirst(first: string, others: string): string {
  const rest = others.replace(/^[\s,]+|(?<![\s,])[\s,]+$/g, '');
  return rest === '' ? first : `${first}, ${rest}`;
}

function ownId({ record }: Invocation, name: string): string {
  if (name.startsWith('workflow_')) return `workflow_id=${record.workflow}`;
  return name === 'history_link' ? `history_id=${record.history}` : `invocation_id=${record.id}`;
}

function idOf(invocation: Invocation, kind: Kind, label: string): string | undefined {
  if (kind === 'step') {
    // The client shows one job; of a step that was mapped over a collection that is the first.
    const step = invocation.definition.steps.findIndex((one) => one.label === label);
    const [job] = step < 0 ? [] : jobsIn(invocation, step);
    return job && `job_id=${job}`;
  }
  const thing = labelled(invocation, kind, label);
  if (thing === undefined || thing.kind === 'value') return undefined;
  return thing.kind === 'dataset' ? `history_dataset_id=${thing.id}` : `history_dataset_collection_id=${thing.id}`;
}

function labelled(invocation: Invocation, kind: 'input' | 'output', label: string): InvocationInput | undefined {
  for (const [index, step] of invocation.definition.steps.entries()) {
    const output = kind === 'input' ? inputLabelled(step, label) : outputLabelled(step, label);
    if (output === undefined) continue;
    const made = outputOf(invocation, index, output);
    if (made.is === 'known') return made.value;
  }
  return undefined;
}

/** An input's step has one output, which is what was given. */
function inputLabelled(step: WorkflowStep, label: string): string | undefined {
  return step.label === label ? 'output' : undefined;
}

function outputLabelled({ outputs }: WorkflowStep, label: string): string | undefined {
  return outputs.find((one) => one.label === label)?.output;
}
