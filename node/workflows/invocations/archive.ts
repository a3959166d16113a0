/** Determines the contents of an invocation's archive: its workflow, inputs and outputs. No I/O. */

import { countInvocationChanges } from '../../../protocol/account/kinds/invocation.js';
import type { InvocationInput } from '../../../protocol/account/records.js';
import { UNTRUSTED_INPUT_LIMITS } from '../../../protocol/runtime/input/limits.js';
import { sanitizePathSegment } from '../../data/datasets/archive-paths.js';
import type { ArchiveExportOptions, ExportArchiveFile, InvocationExportData } from '../../data/model-store/export.js';
import { listSuccessfulRepeats } from '../../data/provenance/recomputed.js';
import { isInputStepType } from '../check.js';
import { mapWorkflowSteps } from '../definition.js';
import { addConnectedRepeats } from '../editing/connected-repeats.js';
import { toFormat2Yaml } from '../format2-write.js';
import { serializeGaWorkflow } from '../ga.js';
import { orderAsGalaxy } from '../galaxy-order.js';
import { findRunWithIntermediates } from '../intermediates/kept-outputs.js';
import { findUnreadableOriginal } from '../unsupported.js';
import { markOwnOrder } from './archive-order.js';
import { type ArchivedRun, toModelStoreImplicitJobs, toModelStoreInvocation } from './archive-records.js';
import {
  flattenInvocations,
  getProducedOutputs,
  getSubworkflowInvocation,
  iterateAllInvocationJobs,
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
  for (const item of iterateRecomputedItems(invocation)) add(item, false);
  return [...found.values()];
}

/** Yields the outputs of a run's repeats, and what its jobs have read in place of missing intermediates. */
function* iterateRecomputedItems(invocation: ResolvedWorkflowInvocation): Iterable<InvocationInput> {
  const { view, record } = invocation;
  // An ordinary run needs repeats only if it was changed after its owner had freed its outputs.
  if (findRunWithIntermediates(view, record) === undefined && countInvocationChanges(record) === 0) return;
  for (const first of iterateAllInvocationJobs(invocation)) {
    for (const job of [first, ...listSuccessfulRepeats(view, first)]) {
      yield* Object.values(job.inputs)
        .flat()
        .filter(({ id }) => job.recomputedInputs?.[id] !== undefined);
      if (job === first) continue;
      for (const id of Object.values(job.outputs)) yield { kind: 'dataset', id };
      for (const id of Object.values(job.outputCollections ?? {})) yield { kind: 'collection', id };
    }
  }
}

export function isIncludedInExport(
  item: { deleted: boolean; visible: boolean },
  { isMarked }: InvocationHistoryItemRef,
  { includeDeleted, includeHidden }: ArchiveExportOptions,
): boolean {
  return (includeDeleted || !item.deleted) && (includeHidden || item.visible || isMarked);
}

/**
 * Returns the workflows of the invocation and its inner runs as archive members, each as a .ga file and as the Format 2
 * file that Galaxy imports. The original of an unreadable workflow is a further file, because as the first it would make
 * the import of the whole archive fail.
 */
export function buildWorkflowArchiveMembers(
  invocation: ResolvedWorkflowInvocation,
): [ga: ExportArchiveFile, ...others: ExportArchiveFile[]] {
  const member = (name: string, written: string): ExportArchiveFile => {
    const text = Buffer.from(written);
    return { path: `workflows/${name}`, size: text.length, text };
  };
  const [main, ...others] = listArchivedRuns(invocation).flatMap(({ workflow, order }) => {
    const original = findUnreadableOriginal(order.definition);
    const completed = mapWorkflowSteps(order.definition, (step) => ({ ...step, state: addConnectedRepeats(step) }));
    return [
      member(`${workflow}.ga`, formatGaFile(serializeGaWorkflow(markOwnOrder(order)))),
      member(`${workflow}.gxwf.yml`, toFormat2Yaml(completed)),
      ...(original ? [member(`${workflow}.original.ga`, JSON.stringify(original, null, 2))] : []),
    ];
  });
  return [main as ExportArchiveFile, ...others];
}

/** Indents the file, unless that would make it too long to be imported. */
function formatGaFile(workflow: object): string {
  const indented = JSON.stringify(workflow, null, 2);
  return Buffer.byteLength(indented) <= UNTRUSTED_INPUT_LIMITS.workflow.max.bytes ? indented : JSON.stringify(workflow);
}

/** Yields after each job. */
export function* buildInvocationExportData(
  invocation: ResolvedWorkflowInvocation,
): Generator<void, InvocationExportData> {
  const jobs: string[] = [];
  for (const job of iterateAllInvocationJobs(invocation))
    yield void jobs.push(job.id, ...listSuccessfulRepeats(invocation.view, job).map(({ id }) => id));
  return {
    jobs,
    implicit: yield* toModelStoreImplicitJobs(invocation),
    invocations: (has) => listArchivedRuns(invocation).map((run) => toModelStoreInvocation(run, has)),
  };
}

/** Lists an invocation, followed by those of its subworkflows. */
function listArchivedRuns(
  invocation: ResolvedWorkflowInvocation,
  order = orderAsGalaxy(invocation.definition),
  workflow = sanitizePathSegment(invocation.definition.name).slice(0, 100),
): ArchivedRun[] {
  const inner = [...order.inner].flatMap(([step, within]) => {
    const run = getSubworkflowInvocation(invocation, step);
    return run ? listArchivedRuns(run, within, `${workflow}.${order.indexOf(step) + 1}`) : [];
  });
  return [{ invocation, order, workflow }, ...inner];
}
