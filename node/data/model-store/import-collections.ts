/** Imports the collections of an archive, with their sample sheets and links to the jobs that produced them. No I/O. */
import type { LogEntryPayload } from '../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import {
  buildNewCollectionDrafts,
  type CollectionElementTree,
  deriveNestedCollectionId,
  generateElementTreeDrafts,
} from '../collections/collection-drafts.js';
import { checkSheetSize } from '../collections/sample-sheet.js';
import { isUploadJob } from '../datasets/job-state.js';
import { clipText } from '../datasets/outcome-size.js';
import { getCollectionArchiveKeys } from './archive-ids.js';
import type { ModelStoreCollection, ModelStoreCollectionTree } from './attributes.js';
import type { JobsImportedFromArchive } from './imported-jobs.js';
import type { ParsedModelStore } from './read.js';

/** Returns the new ids of the imported collections that resulted from mapping a tool over a collection. */
export function* findImportedImplicitCollections(
  store: Pick<ParsedModelStore, 'jobs' | 'implicit' | 'datasets'>,
  collections: ReadonlyMap<string, ModelStoreCollection>,
): Generator<undefined, Set<string>> {
  const mapped = new Set<string>();
  if (collections.size === 0) return mapped;
  const mappedJobs = new Set(store.implicit.flatMap(({ jobs }) => jobs ?? []));
  const hidden = new Set<unknown>();
  for (const { visible, encoded_id: key } of store.datasets) {
    if (visible === false) hidden.add(key);
    yield;
  }
  const known = new Set<unknown>(collections.values().flatMap(getCollectionArchiveKeys));
  const filled = new Set<unknown>();
  const steps = new Map<unknown, string>();
  for (const job of store.jobs) {
    yield;
    if (job.encoded_id != null && mappedJobs.has(job.encoded_id)) {
      for (const key of Object.values(job.output_dataset_collection_mapping ?? {}).flat())
        if (known.has(key)) filled.add(key);
    }
    // Version 0.2.0 did not mark mapped runs. Detect them by jobs that received a named element and produced a hidden
    // dataset.
    const gotElement = Object.values(job.params ?? {}).some(
      (one) => typeof one === 'string' && one.includes('"element_identifier":'),
    );
    if (job.galaxy_version != null || !gotElement || isUploadJob({ tool: job.tool_id ?? '' })) continue;
    for (const [output, keys] of Object.entries(job.output_dataset_mapping ?? {})) {
      if (hidden.has(keys?.[0]) && !output.includes('|__part__|'))
        steps.set(keys?.[0], `${job.tool_id} ${output.slice(0, 255)}`);
    }
  }
  for (const [id, one] of collections) {
    yield;
    const made = new Set(leafKeys(one.collection).map((key) => steps.get(key)));
    const isMarked =
      one.implicit_output_name || getCollectionArchiveKeys(one).some((key) => key != null && filled.has(key));
    if (isMarked || (made.size === 1 && !made.has(undefined))) mapped.add(id);
  }
  return mapped;
}

function leafKeys(tree: ModelStoreCollectionTree | null | undefined): unknown[] {
  return (tree?.elements ?? []).flatMap(({ hda, child_collection: inner }) =>
    inner ? leafKeys(inner) : [hda?.encoded_id],
  );
}

/** Returns why a collection lacks elements at some level, so that it is not taken for a complete one. */
function findPopulationFailure(
  tree: ModelStoreCollectionTree,
  datasets: ReadonlyMap<string, string>,
): string | undefined {
  const { populated_state: state, populated_state_message: message, elements } = tree;
  if (state === 'failed') return clipText(message || 'Its elements could not be created.', 1024);
  if (state === 'new') return 'Its elements were not all known when it was exported.';
  for (const { element_identifier: identifier, hda, child_collection: inner } of elements ?? []) {
    const failure = inner && findPopulationFailure(inner, datasets);
    if (failure) return failure;
    if (!inner && !datasets.has(String(hda?.encoded_id)))
      return `The archive lacks its element "${clipText(identifier, 255)}".`;
  }
  return undefined;
}

/**
 * Generates the entries for an imported collection. It is marked as failed if it lacks an element.
 * @throws `datasets/bad-collection`
 */
export function* generateCollectionImport(
  tree: ModelStoreCollectionTree,
  fields: Omit<LogEntryPayload<'collection.created'>, 'elements' | 'collectionType'>,
  datasets: ReadonlyMap<string, string>,
  producers: JobsImportedFromArchive['makers'],
): Iterable<DraftLogEntry> {
  const levelOf = ({ elements }: ModelStoreCollectionTree, parent: string): CollectionElementTree =>
    [...(elements ?? [])]
      .sort((a, b) => (a.element_index ?? 0) - (b.element_index ?? 0))
      .flatMap(({ element_identifier: identifier, hda, child_collection: inner }): CollectionElementTree => {
        const id = inner ? deriveNestedCollectionId(parent, identifier) : datasets.get(String(hda?.encoded_id));
        if (id === undefined) return [];
        return [
          inner
            ? { identifier, inner: levelOf(inner, id), fields: producers.get(id) ?? {} }
            : { identifier, kind: 'dataset', id },
        ];
      });
  const { type: collectionType, column_definitions: columns } = tree;
  const rows = (tree.elements ?? []).flatMap((one) => (one.columns ? [[one.element_identifier, one.columns]] : []));
  const sheet =
    columns?.length || rows.length > 0 ? { columns: columns ?? [], rows: Object.fromEntries(rows) } : undefined;
  // Imported values document a past analysis, so the column validators are not run again.
  if (sheet) checkSheetSize(sheet);
  const { id, history, hid, createdAt } = fields;
  const failure = findPopulationFailure(tree, datasets);
  yield* buildNewCollectionDrafts({ ...fields, collectionType, elements: [], sheet, ...(failure && { failure }) });
  yield* generateElementTreeDrafts(id, levelOf(tree, id), { history, hid, createdAt, collectionType });
}
