/** A tool that is run over an empty collection makes an empty one of each of its outputs, and has no jobs. Pure. */
import type { Draft } from '../../../protocol/account/entry.js';
import { emptyList, levelDrafts, levelFrom } from '../../data/collections/collection-drafts.js';
import type { ImplicitCollection } from '../../jobs/job.js';
import { progressDraft } from './forks.js';
import { implicitId } from './progress.js';

export function emptyOutputs(
  implicit: readonly ImplicitCollection[],
  place: { invocation: string; step: number; history: string; hid: number; now: number; runLevels?: number },
  idBase = place.invocation,
): Draft[] {
  const { invocation, step, history, hid, now, runLevels } = place;
  const drafts = implicit.flatMap(({ output, label, collectionType, hidden, tags, emptyLists = [] }, index) => {
    const id = implicitId({ id: idBase }, step, output);
    const base = { history, hid: hid + index, createdAt: now, collectionType };
    const marks = { ...(hidden ? { visible: false } : {}), ...(tags?.length ? { tags } : {}) };
    const payload = { ...base, ...marks, id, name: label, elements: [], implicit: true };
    return [{ type: 'collection.created', payload }, ...levelDrafts(id, levelFrom(emptyLists.map(emptyList)), base)];
  });
  const progress = { jobs: 0, implicit: implicit.map(({ output }) => output), ...(runLevels ? { runLevels } : {}) };
  // Last: who has only a part of the log does not take the step for done.
  return [...drafts, progressDraft(invocation, step, idBase, progress)];
}
