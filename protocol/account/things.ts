/**
 * What a person would say an entry changed: a dataset, a collection, a history, a job, her settings. An upload is one
 * dataset and not the four entries that make it; that a job started, or an item got another number, is nothing of its own.
 */

import { definitionOf } from './entries.js';
import type { Entry } from './entry.js';
import { THING_KINDS, type Thing, type ThingKind } from './kind.js';

export { THING_KINDS, type Thing, type ThingKind } from './kind.js';

/** How many of each. */
export type ThingCounts = Record<ThingKind, number>;

export function thingsOf({ account, type, payload }: Pick<Entry, 'account' | 'type' | 'payload'>): Thing[] {
  const thing = definitionOf(type)?.thing;
  if (thing === undefined || thing === 'nothing') return [];
  if (typeof thing === 'function') return thing(payload, account);
  return [{ kind: thing, id: thing === 'settings' ? account : String(payload.id) }];
}

export function countThings(things: Iterable<Thing>): ThingCounts {
  const counts: ThingCounts = { dataset: 0, collection: 0, history: 0, job: 0, settings: 0 };
  const seen = new Set<string>();
  for (const { kind, id } of things) {
    const name = `${kind}/${id}`;
    if (!seen.has(name)) counts[kind] += 1;
    seen.add(name);
  }
  return counts;
}

const PLURALS: Record<ThingKind, [one: string, many: string]> = {
  dataset: ['1 dataset', 'datasets'],
  collection: ['1 collection', 'collections'],
  history: ['1 history', 'histories'],
  job: ['1 job', 'jobs'],
  settings: ['1 change of your settings', 'changes of your settings'],
};

/** "2 datasets and 1 history"; empty when there is nothing. */
export function describeThings(counts: ThingCounts): string {
  const parts = THING_KINDS.filter((kind) => counts[kind] > 0).map((kind) => {
    const [one, many] = PLURALS[kind];
    return counts[kind] === 1 ? one : `${counts[kind]} ${many}`;
  });
  const last = parts.pop() ?? '';
  return parts.length > 0 ? `${parts.join(', ')} and ${last}` : last;
}
