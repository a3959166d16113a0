/** Mapping a tool over an empty collection creates no jobs, and an empty collection for each output. No I/O. */
import type { Draft } from '../../../protocol/account/entry.js';
import { emptyList, levelDrafts, levelFrom } from '../../data/collections/collection-drafts.js';
import type { ImplicitCollection } from '../../jobs/job.js';
import { progressDraft } from './forks.js';
import { implicitId } from './progress.js';

export function emptyOutputs(
  implicit: readonly ImplicitCollection[],
  target: { invocation: string; step: number; history: string; hid: number; now: number; runLevels?: number },
  idBase = target.invocation,
): Draft[] {
  const { invocation, step, history, hid, now, runLevels } = target;
  const drafts = implicit.flatMap(({ output, label, collectionType, hidden, tags, emptyLists = [] }, index) => {
    const id = implicitId({ id: idBase }, step, output);
    const base = { history, hid: hid + index, createdAt: now, collectionType };
    const flags = { ...(hidden ? { visible: false } : {}), ...(tags?.length ? { tags } : {}) };
    const payload = { ...base, ...flags, id, name: label, elements: [], implicit: true };
    return [{ type: 'collection.created', payload }, ...levelDrafts(id, levelFrom(emptyLists.map(emptyList)), base)];
  });
  const progress = { jobs: 0, implicit: implicit.map(({ output }) => output), ...(runLevels ? { runLevels } : {}) };
  // The progress entry comes last, so that a node with only part of the log does not consider the step complete.
  return [...drafts, progressDraft(invocation, step, idBase, progress)];
}
