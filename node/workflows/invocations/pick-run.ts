/** Runs a `pick_value` step whose inputs are known, with one write to the account log. */

import { getPrimaryFile, type RecomputedMetadata } from '../../../protocol/account/entries.js';
import { isIntermediate } from '../../../protocol/account/intermediates.js';
import { type AccountView, getDatasetContent } from '../../../protocol/account/records.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import { type DatasetInspectionDeps, inspectDatasetFile } from '../../data/datasets/inspection.js';
import { storeJsonNullBlob } from '../../data/datasets/value-content.js';
import type { LinkedDatasetFileReader } from '../../data/file-sources/linked-files.js';
import { dropExistingItemDrafts } from '../../jobs/submit/submission.js';
import type { ToolParameterDataLookup } from '../../toolbox/tool.js';
import type { JavaScriptIsolate } from '../../toolbox/user-tool/evaluation.js';
import type { WorkflowStep } from '../definition.js';
import { getPickState, isPickInput, PICK_MODES } from '../pick-value.js';
import { buildReinstatedDrafts } from '../revisions/superseded.js';
import { assertStepsSupported } from '../unsupported.js';
import { invocationErrors } from './errors.js';
import { buildStepProgressDraft, rejectListsDivergedAcrossHomes } from './forks.js';
import { mapStepOverCollections } from './mapping.js';
import { applyPickActions, PickOutputBuilder } from './pick-output.js';
import { pickInputs, withPickDefaults } from './pick-plan.js';
import type { ResolvedWorkflowInvocation } from './progress.js';
import type { WorkflowStepInputsByPath } from './step-readiness.js';
import type { WorkflowStepDatasetValueReader } from './step-values.js';
import { evaluateStepCondition } from './when.js';

export interface PickStepDeps {
  log: Pick<AccountLog, 'append'>;
  blobs: Pick<BlobStore, 'path' | 'put'>;
  clock: Pick<Clock, 'now'>;
  isolate: JavaScriptIsolate;
  /** Reads the metadata of a picked dataset whose datatype the step changes. */
  inspection: (DatasetInspectionDeps & { links: Pick<LinkedDatasetFileReader, 'path'> }) | undefined;
  context: ToolParameterDataLookup;
  values: WorkflowStepDatasetValueReader;
  /** Returns the invocation's id, or another one if an earlier home node may have picked differently. */
  chooseBase(plan: unknown): string;
}

/** As for a collection operation, the copies are written at once. */
const PICKED_DATASETS_MAX = 20_000;

/** @throws `WorkflowStepFailedError`, `invocations/cannot-run`, `workflows/cannot-run` */
export async function runPickStep(
  deps: PickStepDeps,
  invocation: ResolvedWorkflowInvocation,
  index: number,
  connected: WorkflowStepInputsByPath,
): Promise<void> {
  const { view, record, definition } = invocation;
  const step = definition.steps[index] as WorkflowStep;
  // A later release may have accepted the run, with a mode that this one lacks.
  if (!PICK_MODES.has(getPickState(step).mode)) assertStepsSupported(definition);
  const inputs = withPickDefaults(invocation, index, connected);
  const allLevels = (_path: string, type: string) => type.split(':').length;
  const mapping = mapStepOverCollections(invocation, index, inputs, deps.context, allLevels);
  const { slices, mapOver, runLevels } = mapping;
  if (mapOver) rejectListsDivergedAcrossHomes(invocation, index, inputs);
  const choices = [];
  const skipped: boolean[] = [];
  for (const slice of slices) {
    let { isSkipped } = slice;
    if (!isSkipped && step.when !== undefined) {
      const given = await deps.values.forCondition(step.when, {}, slice.inputs, isPickInput);
      isSkipped = !(await evaluateStepCondition(deps.isolate, step.when, given, index));
    }
    skipped.push(isSkipped);
    choices.push(isSkipped ? [] : pickInputs(invocation, index, slice.inputs));
  }
  mapping.assertSameOrder(skipped);
  const base = deps.chooseBase([choices, mapOver?.identifiers, mapOver?.emptyLists]);
  if (choices.flat().some(({ kind }) => kind === 'value')) {
    const isUniform = choices.every(([one], at) => one?.kind === 'value' || slices[at]?.isSkipped);
    if (getPickState(step).mode === 'all_non_null' || !isUniform)
      throw invocationErrors('cannot-run', { reason: 'a collection cannot hold the picked value of a parameter' });
    // The value may be a secret, so it is not stored again: `resolveStepOutput` finds it among the step's inputs.
    await deps.log.append(view.account, () => [buildStepProgressDraft(record, index, base, {})]);
    return;
  }
  const picked = choices.map((all) => all.flatMap((one) => (one.kind === 'value' ? [] : one.id)));
  if (picked.flat().length > PICKED_DATASETS_MAX)
    throw invocationErrors('cannot-run', { reason: `a step can pick at most ${PICKED_DATASETS_MAX} datasets` });
  const { extension } = applyPickActions(invocation, index);
  // Only a new datatype makes the step read a file.
  const retyped = new Set(
    picked.flat().filter((id) => extension !== undefined && view.get('dataset', id)?.extension !== extension),
  );
  const group = [...retyped];
  for (const all of picked)
    for (const [at, id] of all.entries()) if (retyped.has(id)) all[at] = await deps.values.locate(id, group);
  const inspected = await inspectRetyped(deps, view, picked.flat(), extension);
  const nullBlob = picked.some((all) => all.length === 0) ? await storeJsonNullBlob(deps.blobs) : '';
  await deps.log.append(view.account, (now) => {
    const plan = { picked, mapOver, inspected, nullBlob, now: deps.clock.now() };
    const { output, drafts } = new PickOutputBuilder({ ...invocation, view: now }, index, plan).build();
    // With `jobs: 0`, release 0.4.0 continues after the step. It would not find the output of a forked one.
    const progress = {
      outputs: { output },
      ...(base === record.id && { jobs: 0 }),
      ...(runLevels > 0 && { runLevels }),
    };
    // A revision that picks the same again gets the output of the earlier plan.
    const isVisible = drafts.find(({ payload }) => payload.id === output.id)?.payload.visible !== false;
    const reinstated = buildReinstatedDrafts(now.get(output.kind, output.id), isVisible);
    // The progress entry comes last, so that a node with only part of the log does not consider the step complete.
    return [
      ...dropExistingItemDrafts(now, drafts),
      ...reinstated,
      buildStepProgressDraft(record, index, base, progress),
    ];
  });
}

async function inspectRetyped(
  { inspection, blobs, values }: PickStepDeps,
  view: AccountView,
  ids: readonly string[],
  extension: string | undefined,
): Promise<Map<string, RecomputedMetadata>> {
  const inspected = new Map<string, RecomputedMetadata>();
  if (extension === undefined || inspection === undefined) return inspected;
  for (const id of new Set(ids)) {
    const dataset = view.get('dataset', id);
    const file = dataset && getPrimaryFile(getDatasetContent(view, dataset));
    if (dataset === undefined || file === undefined || dataset.extension === extension) continue;
    if (dataset.purged && !isIntermediate(dataset)) continue;
    if (!file.linked) await values.fetch(id, file);
    try {
      const path = file.linked ? await inspection.links.path(file.linked, dataset.name) : blobs.path(file.id);
      inspected.set(id, await inspectDatasetFile(inspection, { id: file.id, path }, extension));
    } catch (cause) {
      const reason = `"${dataset.name}" cannot be read as ${extension}: ${describeError(cause)}`;
      throw invocationErrors('cannot-run', { reason }, { cause });
    }
  }
  return inspected;
}
