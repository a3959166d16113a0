/**
 * Builds the log entries for the output of a `pick_value` step, which has no job. A picked dataset is passed on as it is.
 * It is copied if it enters a collection, or if the run may change or delete either it or the output. No I/O.
 */

import { hash } from 'node:crypto';
import { createDraftEntry, type RecomputedMetadata } from '../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import { buildCopyPurge, getIntermediateMarker, isIntermediate } from '../../../protocol/account/intermediates.js';
import type { DatasetRecord } from '../../../protocol/account/records.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import {
  buildElementTree,
  buildElementTreeDrafts,
  type CollectionElementWithPath,
  createEmptyListElement,
} from '../../data/collections/collection-drafts.js';
import { splitLongFileLists } from '../../data/datasets/content-files.js';
import { buildDatasetCopyDraft } from '../../data/datasets/copies.js';
import { createSkippedOutputContent, JSON_VALUE_DATATYPE } from '../../data/datasets/value-content.js';
import { deriveDatasetAccess } from '../../data/sharing/derivation.js';
import { deriveDatasetUuid } from '../../formats/uuid.js';
import type { MapOverStructure } from '../../toolbox/tool.js';
import type { WorkflowStep } from '../definition.js';
import { deletesIntermediates } from '../intermediates/disposal.js';
import { getStepIntermediates } from '../intermediates/kept-outputs.js';
import { getPickState } from '../pick-value.js';
import { applyActionsToOutput } from './actions.js';
import { invocationErrors } from './errors.js';
import { getAllInvocationJobs, getPlaceholderReplacements, type ResolvedWorkflowInvocation } from './progress.js';

export interface PickedDatasets {
  /** The ids of the datasets that were picked for each element, or once if the step is not mapped. */
  picked: string[][];
  mapOver: MapOverStructure | undefined;
  /** The metadata of the datasets whose datatype the step changes, by id. */
  inspected: ReadonlyMap<string, RecomputedMetadata>;
  /** The content of skipped outputs. */
  nullBlob: string;
  now: number;
}

type Item = { kind: 'dataset' | 'collection'; id: string };

/** Returns the output's name, tags, datatype and columns after the step's actions. */
export function applyPickActions(invocation: ResolvedWorkflowInvocation, index: number, label = '', tags?: string[]) {
  const { actions } = invocation.definition.steps[index] as WorkflowStep;
  const names = { replacements: getPlaceholderReplacements(invocation), inputName: () => undefined };
  return applyActionsToOutput({ name: 'output', label, hidden: false, tags: tags ?? [] }, actions, names);
}

export class PickOutputBuilder {
  private readonly drafts: DraftLogEntry[] = [];
  private readonly changes: ReturnType<typeof applyPickActions>;
  private hid: number;

  constructor(
    private readonly invocation: ResolvedWorkflowInvocation,
    private readonly index: number,
    private readonly plan: PickedDatasets,
  ) {
    this.hid = invocation.view.nextHid(invocation.record.history);
    this.changes = applyPickActions(invocation, index);
  }

  /** @throws `invocations/cannot-run` if a dataset to copy has no content */
  build(): { output: Item; drafts: DraftLogEntry[] } {
    const { view, record, definition } = this.invocation;
    const { picked, mapOver } = this.plan;
    const step = definition.steps[this.index] as WorkflowStep;
    // Two home nodes write the same items if they pick the same, and otherwise never mix their elements.
    // A repair keeps the id of a dataset, but not its content, so an earlier copy of it must not be used again.
    const repairs = picked.flat().flatMap((one) => {
      const job = view.get('job', view.get('dataset', one)?.job ?? '');
      return job?.replaces === undefined ? [] : job.id;
    });
    const digest = hash('sha256', JSON.stringify([picked, mapOver?.identifiers, mapOver?.emptyLists, ...repairs]));
    const id = deriveEntityId(record.id, `step/${this.index}/pick/${digest}`);
    const isList = getPickState(step).mode === 'all_non_null';
    const output = isList || mapOver ? this.addCollection(id, isList) : this.addSingle(id, step, picked[0]?.[0]);
    return { output, drafts: splitLongFileLists(this.drafts) };
  }

  private addSingle(id: string, { actions }: WorkflowStep, picked: string | undefined): Item {
    if (picked === undefined) return this.addSkipped(id);
    const { view, record } = this.invocation;
    const dataset = view.get('dataset', picked);
    const { label, hidden, tags = [] } = applyPickActions(this.invocation, this.index, dataset?.name, dataset?.tags);
    const isChanged = actions.some(({ type }) => type !== 'HideDatasetAction');
    if (isChanged || deletesIntermediates(view, record))
      return this.addCopy(id, picked, { name: label, tags, visible: !hidden });
    // The editor hides every output that is not marked, which must not hide the user's own input.
    if (hidden && getAllInvocationJobs(this.invocation).includes(dataset?.job ?? ''))
      this.drafts.push(createDraftEntry('dataset.updated', { id: picked, visible: false }));
    return { kind: 'dataset', id: picked };
  }

  private addCollection(id: string, isList: boolean): Item {
    const { picked, mapOver, now } = this.plan;
    const slots: CollectionElementWithPath[][] = [...picked, []].map(() => []);
    for (const list of mapOver?.emptyLists ?? []) slots[list.before]?.push(createEmptyListElement(list));
    for (const [number, datasets] of picked.entries()) {
      const identifiers = mapOver?.identifiers[number] ?? [];
      const slot = slots[number] ?? [];
      for (const [position, dataset] of datasets.entries()) {
        const copy = this.addCopy(deriveEntityId(id, `${number}/${position}`), dataset, { visible: false });
        slot.push({ ...copy, identifiers: isList ? [...identifiers, String(position)] : identifiers });
      }
      if (datasets.length > 0 || mapOver === undefined) continue;
      if (isList) slot.push(createEmptyListElement({ identifiers }));
      else slot.push({ ...this.addSkipped(deriveEntityId(id, String(number))), identifiers });
    }
    const collectionType = [mapOver?.collectionType, isList && 'list'].filter(Boolean).join(':');
    const base = { history: this.invocation.record.history, hid: this.hid++, createdAt: now, collectionType };
    const { label, hidden, tags } = this.changes;
    const name = label || ['Pick Value -', mapOver && 'mapped', isList && 'all non-null'].filter(Boolean).join(' ');
    this.drafts.push(
      createDraftEntry('collection.created', { ...base, id, name, tags, visible: !hidden, elements: [] }),
    );
    for (const draft of buildElementTreeDrafts(id, buildElementTree(slots.flat()), base)) this.drafts.push(draft);
    return { kind: 'collection', id };
  }

  private addCopy(id: string, source: string, fields: Partial<Pick<DatasetRecord, 'name' | 'tags' | 'visible'>>): Item {
    const { view, record } = this.invocation;
    const dataset = view.get('dataset', source);
    const inspected = this.plan.inspected.get(source);
    const { extension = dataset?.extension ?? '', metadata } = this.changes;
    const retyped = inspected ? { extension: inspected.extension, inspected, metadata: {} } : { extension };
    const derivation = { kind: 'collection-operation', user: view.account, defaults: undefined } as const;
    const to = { id, history: record.history, hid: this.hid++, at: this.plan.now, sharesJob: true, derivation };
    const draft =
      dataset !== undefined &&
      (!dataset.purged || isIntermediate(dataset)) &&
      buildDatasetCopyDraft(view, { ...dataset, ...fields, ...retyped }, to);
    if (!draft)
      throw invocationErrors('cannot-run', {
        reason: `the picked dataset "${dataset?.name ?? source}" has no content`,
      });
    const intermediates = getStepIntermediates(this.invocation, this.index, ['output']);
    this.drafts.push({
      ...draft,
      payload: { ...draft.payload, ...getIntermediateMarker({ intermediates }, 'output') },
    });
    if (dataset.purged) this.drafts.push(buildCopyPurge(id, dataset));
    // The copy of an unfinished dataset gets its content from the job, without the columns that were assigned to it.
    const edits = { ...(draft.payload.content === undefined && dataset.metadata), ...metadata };
    if (Object.keys(edits).length > 0) this.drafts.push(createDraftEntry('dataset.updated', { id, metadata: edits }));
    return { kind: 'dataset', id };
  }

  private addSkipped(id: string): Item {
    const { view, record } = this.invocation;
    const { history } = record;
    const defaults = view.get('history', history)?.newAccess;
    this.drafts.push(
      createDraftEntry('dataset.created', {
        ...{ id, history, hid: this.hid++, uuid: deriveDatasetUuid(id), createdAt: this.plan.now },
        name: 'Pick Value - skipped',
        extension: JSON_VALUE_DATATYPE,
        content: createSkippedOutputContent(this.plan.nullBlob),
        visible: false,
        access: deriveDatasetAccess({ kind: 'tool-output', user: view.account, defaults }, [], history),
      }),
    );
    return { kind: 'dataset', id };
  }
}
