/** Determines the contents of an invocation's archive: its workflow, inputs and outputs. No I/O. */
import type { InvocationInput } from '../../../protocol/account/records.js';
import { fileName } from '../../data/datasets/archive-paths.js';
import type { ExportOptions, RunLines, StoreMember } from '../../data/model-store/export.js';
import { isInput } from '../check.js';
import { format2Text } from '../format2-write.js';
import { writeGa } from '../ga.js';
import { type Invocation, jobsWithin, outputOf, outputsOf, withInner } from './progress.js';
import { implicitLines, runLine } from './run-lines.js';

export interface ArchivedThing {
  kind: 'dataset' | 'collection';
  id: string;
  /** Whether the item is a workflow input or a marked workflow output, which is exported even if hidden. */
  isMarked: boolean;
}

export function thingsIn(invocation: Invocation): ArchivedThing[] {
  const found = new Map<string, ArchivedThing>();
  const add = (given: InvocationInput, isMarked: boolean) => {
    if (given.kind === 'value') return;
    const known = found.get(given.id);
    found.set(given.id, { kind: given.kind, id: given.id, isMarked: isMarked || (known?.isMarked ?? false) });
  };
  for (const one of withInner(invocation)) {
    const isOuter = one.record.parent === undefined;
    for (const [index, step] of one.definition.steps.entries()) {
      if (step.type === 'tool') for (const produced of outputsOf(one, index)?.values() ?? []) add(produced, false);
      const named = isInput(step.type) ? ['output'] : step.outputs.map(({ output }) => output);
      for (const output of named) {
        const given = outputOf(one, index, output);
        if (given.is === 'known') add(given.value, isOuter);
      }
    }
  }
  return [...found.values()];
}

export function isWanted(
  item: { deleted: boolean; visible: boolean },
  { isMarked }: ArchivedThing,
  { includeDeleted, includeHidden }: ExportOptions,
): boolean {
  return (includeDeleted || !item.deleted) && (includeHidden || item.visible || isMarked);
}

/**
 * Returns the workflow as archive members: a .ga file, and the Format 2 file that Galaxy needs to import the
 * invocation.
 */
export function workflowMembers({ definition }: Invocation): [ga: StoreMember, format2: StoreMember] {
  const member = (ending: string, written: string): StoreMember => {
    const text = Buffer.from(written);
    return { path: `workflows/${workflowKey(definition)}.${ending}`, size: text.length, text };
  };
  return [member('ga', JSON.stringify(writeGa(definition), null, 2)), member('gxwf.yml', format2Text(definition))];
}

function workflowKey({ name }: Invocation['definition']): string {
  return fileName(name).slice(0, 100);
}

export function runLines(invocation: Invocation): RunLines {
  return {
    jobs: jobsWithin(invocation).flatMap((id) => invocation.view.get('job', id) ?? []),
    implicit: implicitLines(invocation),
    invocation: (has) => runLine(invocation, workflowKey(invocation.definition), has),
  };
}
