/**
 * Finds the collections and elements that a user chose for a job, for its rerun form. A job stores datasets with their
 * element identifiers, and a form sends back only ids, so the tool would name its samples differently.
 *
 * The choice is derived rather than stored, so that it is also found for old, copied and imported jobs.
 */

import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import type { AccountView, CollectionRecord, JobRecord } from '../../../protocol/account/records.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { listDirectContainers } from '../collections/lookup.js';
import { iterateCollectionElementRange, iterateNestedCollections } from '../collections/traversal.js';
import { iterateHistoryRecords } from '../histories/item-walk.js';
import { mapDataReferences } from './job-references.js';
import { findHistoryItem, getCopiedFromChain } from './lineage.js';

export interface RerunChoices {
  /** The parameters with collections and elements in place of their datasets. Undefined if nothing differs. */
  params: JsonObject | undefined;
  /** The element identifiers that no collection supplies any more. The tool would see the datasets' names instead. */
  lostIdentifiers: string[];
}

export interface RerunTarget {
  job: Pick<JobRecord, 'history' | 'createdAt'>;
  /** The history in which the job is rerun. */
  history: string;
  takesMany(path: string): boolean;
}

interface ElementPlace {
  collection: CollectionRecord;
  index: number;
}

export async function findRerunChoices(
  view: AccountView,
  params: JsonObject,
  target: RerunTarget,
): Promise<RerunChoices> {
  const byPath = new Map<string, JsonObject[]>();
  mapDataReferences(params, (reference, path) => {
    if (byPath.get(path)?.push(reference) === undefined) byPath.set(path, [reference]);
    return reference;
  });
  const elements = new ElementIndex(view, target);
  await elements.load([...byPath.values()].flat().filter(isElement));
  const chosen = new Map<string, JsonValue[]>();
  const lostIdentifiers: string[] = [];
  for (const [path, references] of byPath) {
    if (!references.some(isElement)) continue;
    const chooseElement = (reference: JsonObject): JsonObject => {
      const identifier = reference.element_identifier;
      const item = isElement(reference) ? findHistoryItem(view, String(reference.id)) : undefined;
      if (item === undefined || item.name === identifier) return reference;
      const element = elements.findElement(reference);
      if (element === undefined) lostIdentifiers.push(String(identifier));
      return element ?? reference;
    };
    const collections = target.takesMany(path) ? elements.findCollections(references) : undefined;
    chosen.set(path, collections ?? references.map(chooseElement));
  }
  // The first reference of a parameter is replaced by its whole choice. Nested lists are read as one.
  const replace = (reference: JsonObject, path: string) => chosen.get(path)?.splice(0) ?? reference;
  return { params: chosen.size > 0 ? mapDataReferences(params, replace) : undefined, lostIdentifiers };
}

/** Lets each field of a form still offer the job's own datasets, as the form without the choices does. */
export function withOfferedDatasets(fields: JsonValue, plain: JsonValue | undefined): JsonValue {
  if (typeof fields !== 'object' || fields === null || typeof plain !== 'object' || plain === null) return fields;
  if (Array.isArray(fields))
    return Array.isArray(plain) ? fields.map((one, index) => withOfferedDatasets(one, plain[index])) : fields;
  if (Array.isArray(plain)) return fields;
  if (fields.hda !== undefined && plain.hda !== undefined) return { ...fields, hda: plain.hda };
  return Object.fromEntries(Object.entries(fields).map(([key, one]) => [key, withOfferedDatasets(one, plain[key])]));
}

function isElement(reference: JsonObject): boolean {
  return typeof reference.element_identifier === 'string';
}

/** The places at which collections hold a job's inputs under the identifiers that the job saw. */
class ElementIndex {
  private readonly places = new Map<string, ElementPlace[]>();

  constructor(
    private readonly view: AccountView,
    private readonly target: RerunTarget,
  ) {}

  async load(references: readonly JsonObject[]): Promise<void> {
    if (references.length === 0) return;
    for (const reference of references) this.places.set(this.keyOfReference(reference), []);
    const identifiers = new Set(references.map((one) => one.element_identifier));
    const slices = new EventLoopYielder('finding the collections of a job');
    await slices.each(await this.listCandidates(references, slices), (collection) => {
      for (const [index, { id, identifier }] of collection.elements.entries()) {
        if (identifiers.has(identifier)) this.places.get(this.keyOf(id, identifier))?.push({ collection, index });
      }
    });
    for (const places of this.places.values()) places.sort((a, b) => this.rank(a) - this.rank(b));
  }

  findElement(reference: JsonObject): JsonObject | undefined {
    const [place] = this.places.get(this.keyOfReference(reference)) ?? [];
    const [element] = place
      ? iterateCollectionElementRange(this.view, place.collection, place.index, place.index + 1)
      : [];
    return element && { src: 'dce', id: element.id };
  }

  /** Returns the collections that give exactly these datasets in this order, or undefined if there are none. */
  findCollections(references: readonly JsonObject[]): JsonObject[] | undefined {
    const keys = references.map((one) => this.keyOfReference(one));
    const found: JsonObject[] = [];
    for (let start = 0; start < keys.length;) {
      const fits = ({ elements }: CollectionRecord) =>
        elements.every(({ id, identifier }, index) => this.keyOf(id, identifier) === keys[start + index]);
      const candidates = (this.places.get(keys[start] ?? '') ?? []).map(({ collection }) => collection).filter(fits);
      const [longest] = candidates.sort((a, b) => b.elements.length - a.elements.length);
      if (longest === undefined) return undefined;
      found.push({ src: longest.parent === undefined ? 'hdca' : 'dce', id: longest.id });
      start += longest.elements.length;
    }
    return found;
  }

  /** Lists the collections around the inputs. In another history, it adds that history's and those around the originals. */
  private async listCandidates(
    references: readonly JsonObject[],
    slices: EventLoopYielder,
  ): Promise<Iterable<CollectionRecord>> {
    const { history, job } = this.target;
    const { view } = this;
    const isMoved = history !== job.history;
    const found = new Map<string, CollectionRecord>();
    const add = (collection: CollectionRecord) => void found.set(collection.id, collection);
    await slices.each(references, ({ id }) => {
      for (const item of isMoved ? getCopiedFromChain(view, String(id)) : [String(id)])
        for (const collection of listDirectContainers(view, item)) add(collection);
    });
    for (const outer of isMoved ? iterateHistoryRecords(view, history, 'collection') : [])
      await slices.each(iterateNestedCollections(view, outer), add);
    return [...found.values()].sort((a, b) => (a.id < b.id ? -1 : 1));
  }

  /** Prefers the rerun's history, then a collection that is not deleted, then one that is older than the job. */
  private rank({ collection }: ElementPlace): number {
    const { history, job } = this.target;
    const isElsewhere = collection.history !== history;
    return (
      4 * Number(isElsewhere) + 2 * Number(collection.deleted ?? false) + Number(collection.createdAt > job.createdAt)
    );
  }

  private keyOfReference({ id, element_identifier: identifier }: JsonObject): string {
    return this.keyOf(String(id), String(identifier));
  }

  /** In another history, the job's input and the collection's element may be different copies of one dataset. */
  private keyOf(item: string, identifier: string): string {
    const { history, job } = this.target;
    return `${history === job.history ? item : getCopiedFromChain(this.view, item).at(-1)} ${identifier}`;
  }
}
