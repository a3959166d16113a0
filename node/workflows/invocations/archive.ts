/** Determines the contents of an invocation's archive: its workflow, inputs and outputs. No I/O. */
import type { InvocationInput } from '../../../protocol/account/records.js';
import { sanitizePathSegment } from '../../data/datasets/archive-paths.js';
import type { ArchiveExportOptions, ExportArchiveFile, InvocationExportData } from '../../data/model-store/export.js';
import { isInputStepType } from '../check.js';
import { toFormat2Yaml } from '../format2-write.js';
import { serializeGaWorkflow } from '../ga.js';
import { findUnreadableOriginal } from '../unsupported.js';
import { toModelStoreImplicitJobs, toModelStoreInvocation } from './archive-records.js';
import {
  flattenInvocations,
  getAllInvocationJobs,
  getProducedOutputs,
  type ResolvedWorkflowInvocation,
  resolveStepOutput,
} from './progress.js';

export interface InvocationHistoryItemRef {
  kind: 'dataset' | 'collection';
  id: string;
  /** Whether the item is a workflow input or a marked workflow output, which is exported even if hidden. */
  isMarked: boolean;
}

export function listInvocationItems(invocation: ResolvedWorkflowInvocation): InvocationHistoryItemRef[] {
  const found = new Map<string, InvocationHistoryItemRef>();
  const add = (given: InvocationInput, isMarked: boolean) => {
    if (given.kind === 'value') return;
    const known = found.get(given.id);
    found.set(given.id, { kind: given.kind, id: given.id, isMarked: isMarked || (known?.isMarked ?? false) });
  };
  for (const one of flattenInvocations(invocation)) {
    const isOuter = one.record.parent === undefined;
    for (const [index, step] of one.definition.steps.entries()) {
      for (const produced of getProducedOutputs(one, index)?.values() ?? []) add(produced, false);
      const named = isInputStepType(step.type) ? ['output'] : step.outputs.map(({ output }) => output);
      for (const output of named) {
        const given = resolveStepOutput(one, index, output);
        if (given.is === 'known') add(given.value, isOuter);
      }
    }
  }
  return [...found.values()];
}

export function isIncludedInExport(
  item: { deleted: boolean; visible: boolean },
  { isMarked }: InvocationHistoryItemRef,
  { includeDeleted, includeHidden }: ArchiveExportOptions,
): boolean {
  return (includeDeleted || !item.deleted) && (includeHidden || item.visible || isMarked);
}

/**
 * Returns the workflow as archive members: a .ga file, and the Format 2 file that Galaxy needs to import the
 * invocation. The original of an unreadable workflow is a third file, because as the first it would make the import of
 * the whole archive fail.
 */
export function buildWorkflowArchiveMembers({
  definition,
}: ResolvedWorkflowInvocation): [ga: ExportArchiveFile, format2: ExportArchiveFile, ...original: ExportArchiveFile[]] {
  const member = (ending: string, written: string): ExportArchiveFile => {
    const text = Buffer.from(written);
    return { path: `workflows/${workflowKey(definition)}.${ending}`, size: text.length, text };
  };
  const original = findUnreadableOriginal(definition);
  return [
    member('ga', JSON.stringify(serializeGaWorkflow(definition), null, 2)),
    member('gxwf.yml', toFormat2Yaml(definition)),
    ...(original ? [member('original.ga', JSON.stringify(original, null, 2))] : []),
  ];
}

function workflowKey({ name }: ResolvedWorkflowInvocation['definition']): string {
  return sanitizePathSegment(name).slice(0, 100);
}

export function buildInvocationExportData(invocation: ResolvedWorkflowInvocation): InvocationExportData {
  return {
    jobs: getAllInvocationJobs(invocation).flatMap((id) => invocation.view.get('job', id) ?? []),
    implicit: toModelStoreImplicitJobs(invocation),
    invocation: (has) => toModelStoreInvocation(invocation, workflowKey(invocation.definition), has),
  };
}
