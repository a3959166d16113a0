/** Mapping a tool over an empty collection creates no jobs, and an empty collection for each output. No I/O. */
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import type { InvocationRecord } from '../../../protocol/account/records.js';
import {
  buildElementTree,
  buildElementTreeDrafts,
  createEmptyListElement,
} from '../../data/collections/collection-drafts.js';
import type { ImplicitCollection } from '../../jobs/job.js';
import { buildStepProgressDraft } from './forks.js';
import { deriveImplicitCollectionId } from './progress.js';

export function buildEmptyOutputCollectionDrafts(
  implicit: readonly ImplicitCollection[],
  target: {
    invocation: Pick<InvocationRecord, 'id' | 'revision'>;
    step: number;
    history: string;
    hid: number;
    now: number;
    runLevels?: number;
  },
  idBase = target.invocation.id,
): DraftLogEntry[] {
  const { invocation, step, history, hid, now, runLevels } = target;
  const drafts = implicit.flatMap(({ output, label, collectionType, hidden, tags, emptyLists = [] }, index) => {
    const id = deriveImplicitCollectionId({ id: idBase }, step, output);
    const base = { history, hid: hid + index, createdAt: now, collectionType };
    const flags = { ...(hidden ? { visible: false } : {}), ...(tags?.length ? { tags } : {}) };
    const payload = { ...base, ...flags, id, name: label, elements: [], implicit: true };
    return [
      { type: 'collection.created', payload },
      ...buildElementTreeDrafts(id, buildElementTree(emptyLists.map(createEmptyListElement)), base),
    ];
  });
  const progress = { jobs: 0, implicit: implicit.map(({ output }) => output), ...(runLevels ? { runLevels } : {}) };
  // The progress entry comes last, so that a node with only part of the log does not consider the step complete.
  return [...drafts, buildStepProgressDraft(invocation, step, idBase, progress)];
}
