/** Yields the units of the collections in some histories, with the builder of the archive importer. */
import { deriveElementId } from '../../../protocol/account/element-ids.js';
import { createDraftEntry, sampleSheetSchema } from '../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import { deriveImportedId } from '../../../protocol/account/imported-ids.js';
import { buildImportedAliasTableDrafts } from '../../../protocol/account/kinds/imported.js';
import type { AccountView } from '../../../protocol/account/records.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { deriveNestedCollectionId } from '../../data/collections/collection-drafts.js';
import { checkSheetSize } from '../../data/collections/sample-sheet.js';
import { COLLECTION_NESTING_MAX } from '../../data/collections/traversal.js';
import { clipText } from '../../data/datasets/outcome-size.js';
import type { ModelStoreCollectionElement, ModelStoreCollectionTree } from '../../data/model-store/attributes.js';
import { generateCollectionImport } from '../../data/model-store/import-collections.js';
import type { JobsImportedFromArchive } from '../../data/model-store/imported-jobs.js';
import type { ImportFinding, ImportUnit } from '../context.js';
import type { GalaxyRow } from '../source/database.js';
import { buildNumberRepair } from './history-datasets.js';
import type { HistoryGroup } from './history-group.js';
import { getElementCopyKey, HDA, HDCA, LDDA, type PlacedRow } from './history-outline.js';
import { isImplicitCollection } from './item-origins.js';
import { type RowNotes, readTagsAndAnnotations } from './row-notes.js';
import { getText, getTime, splitIntoPages, tryReadJsonColumn } from './row-values.js';

export const COLLECTION_IMPORT_RULES = {
  'element-copied':
    "A collection's element belongs to another user, to a library or to no history. The collection's history gets a hidden copy of it.",
  'collection-incomplete':
    'A collection was not populated, had failed or lacks elements. It arrives as failed, so that no tool takes it for complete, until a later run finds it complete.',
  'collection-damaged':
    "An element's name is missing or repeated, and gets a number; or a sample sheet is invalid or too large, and is left out. A record keeps its elements, but not the types of its fields.",
};

const COLLECTIONS_PER_PAGE = 100;
const RECORDS_PER_UNIT = 400;

/** The entries of one collection or nested collection, which must be in one unit. */
interface CollectionRecordDrafts {
  drafts: DraftLogEntry[];
  findings: ImportFinding[];
}

export async function* generateCollectionUnits(group: HistoryGroup): AsyncIterable<ImportUnit> {
  const { outline, user, key } = group.parts;
  for (const [page, places] of splitIntoPages(outline.collections, COLLECTIONS_PER_PAGE).entries()) {
    const rows = places.map(({ row }) => row);
    const notes = await readTagsAndAnnotations(group.context.database, HDCA, rows, user.row.id);
    let records: CollectionRecordDrafts[] = [];
    let units = 0;
    const takeUnit = (): ImportUnit => {
      const source = records;
      records = [];
      return {
        key: `${key}/collections/${page}/${units++}`,
        source,
        async build(view, report) {
          for (const { findings } of source) findings.forEach(report);
          return source.flatMap(({ drafts }) => drafts.flatMap((draft) => adaptToView(view, draft)));
        },
      };
    };
    for (const place of places) {
      for (const record of buildCollection(group, place, notes[place.row.id] as RowNotes))
        if (records.push(record) >= RECORDS_PER_UNIT || record.drafts.length > 10) yield takeUnit();
    }
    if (records.length > 0) yield takeUnit();
  }
}

function adaptToView(view: AccountView, draft: DraftLogEntry): DraftLogEntry[] {
  const { id, hid, deleted, parent } = draft.payload;
  // Most collections were never deleted, and need no entry that says so.
  if (deleted === false && !view.get('collection', String(id))?.deleted) return [];
  if (typeof hid !== 'number' || parent !== undefined) return [draft];
  return [draft, ...buildNumberRepair(view, 'collection', String(id), hid)];
}

/** Returns the nested collections first, so that a collection is complete when it appears. */
function buildCollection(group: HistoryGroup, place: PlacedRow, notes: RowNotes): CollectionRecordDrafts[] {
  const { idOf, server, encodeId } = group.context;
  const { origins, outline } = group.parts;
  const { row, history, hid } = place;
  const id = idOf(HDCA, row.id);
  const findings = [...notes.findings];
  const note = (rule: string, detail: string) => findings.push({ rule, table: HDCA, row: row.id, detail });
  if (hid !== row.hid) note('item-renumbered', `number ${hid}`);
  const chain = origins.collectionChain(row.id);
  const isImplicit = isImplicitCollection(chain);
  const walk = new CollectionWalk(group, history);
  const tree = walk.visit(Number(row.collection_id), id, [], isImplicit ? chain.at(-1)?.collection_id : undefined);
  const collection = outline.structure.collections.get(Number(row.collection_id));
  if (!addSampleSheet(tree, collection, walk.cells)) walk.damages.add('sample sheet');
  for (const damage of walk.damages) note('collection-damaged', damage);
  if (walk.failure !== '') note('collection-incomplete', walk.failure);
  const fields = {
    id,
    history: idOf('history', history),
    hid,
    createdAt: getTime(row.create_time, collection?.create_time, row.update_time),
    name: clipText(getText(row.name) || 'Unnamed collection', 1024),
    visible: row.visible !== false,
    tags: notes.tags,
    annotation: notes.annotation,
    failure: walk.failure,
    ...(chain[1] && { copiedFrom: idOf(HDCA, chain[1].id) }),
    ...(isImplicit ? { implicit: true } : group.link(origins.collectionProducer(row.id), history, id)),
  };
  const own: CollectionRecordDrafts = { drafts: [], findings };
  const nested = new Map<unknown, CollectionRecordDrafts>();
  for (const draft of generateCollectionImport(tree, fields, walk.datasets, walk.producers)) {
    const { id: record } = draft.payload;
    if (record !== id && !nested.has(record)) nested.set(record, { drafts: [], findings: [] });
    (nested.get(record) ?? own).drafts.push(draft);
  }
  // The log indexes the elements only once if they precede the creation.
  own.drafts.push(own.drafts.shift() as DraftLogEntry);
  own.drafts.push(createDraftEntry('collection.updated', { id, deleted: Boolean(row.deleted) }));
  if (typeof row.implicit_collection_jobs_id === 'number' && chain[1] === undefined) {
    walk.aliases.push([
      deriveImportedId(server, 'implicit_collection_jobs', encodeId(row.implicit_collection_jobs_id)),
      id,
    ]);
  }
  // The positions of an incomplete collection's elements may differ from those on the old server.
  const aliases = walk.failure === '' ? buildImportedAliasTableDrafts(id, walk.aliases) : [];
  return [...nested.values(), own, ...aliases.map((draft) => ({ drafts: [draft], findings: [] }))];
}

/** Brings one collection into the shape that it has in an archive. */
class CollectionWalk {
  /** The ids of the datasets, by their keys in the tree. */
  readonly datasets = new Map<string, string>();
  readonly producers: JobsImportedFromArchive['makers'] = new Map();
  readonly damages = new Set<string>();
  /** The `columns` of the outermost elements, by identifier. */
  readonly cells = new Map<string, GalaxyRow[string]>();
  /** The ids that the rows of the collections and elements derive, with the ids that they have here. */
  readonly aliases: [string, string][] = [];
  failure = '';

  constructor(
    private readonly group: HistoryGroup,
    private readonly history: number,
  ) {}

  /** `original` is the corresponding part of the mapped run's output, which alone is linked to a job. */
  visit(row: number, id: string, outer: readonly number[], original: unknown): ModelStoreCollectionTree {
    const { structure } = this.group.parts.outline;
    const collection = structure.collections.get(row);
    const type = clipText(getText(collection?.collection_type) || 'list', 255);
    if (collection === undefined || outer.includes(row) || outer.length > COLLECTION_NESTING_MAX) {
      this.failure ||= 'The collection was damaged on the old Galaxy server.';
      return { type };
    }
    this.failure ||= describeFailure(collection);
    if (tryReadJsonColumn(collection.fields)) this.damages.add('field definitions');
    const { idOf } = this.group.context;
    this.aliases.push([idOf('dataset_collection', row), id]);
    const originals = type.includes(':') ? (structure.elements.get(Number(original)) ?? []) : [];
    const originalOf = new Map(originals.map((one) => [one.element_identifier, one.child_collection_id]));
    const identifiers = new Set<string>();
    const elements = (structure.elements.get(row) ?? []).flatMap((element, index): ModelStoreCollectionElement[] => {
      let identifier = clipText(getText(element.element_identifier) ?? String(index), 1000);
      while (identifiers.has(identifier)) identifier += ` (${index + 1})`;
      identifiers.add(identifier);
      this.aliases.push([idOf('dataset_collection_element', element.id), deriveElementId(id, index)]);
      if (identifier !== element.element_identifier) this.damages.add('element names');
      if (outer.length === 0 && element.columns != null) this.cells.set(identifier, element.columns);
      if (element.child_collection_id == null) {
        const dataset = this.findDataset(element);
        if (dataset === undefined) this.failure ||= 'Some elements did not exist on the old Galaxy server.';
        else this.datasets.set(dataset, dataset);
        return [{ element_identifier: identifier, hda: { encoded_id: dataset } }];
      }
      const inner = deriveNestedCollectionId(id, identifier);
      const innerOriginal = originalOf.get(element.element_identifier);
      const producer =
        innerOriginal == null ? undefined : this.group.parts.origins.nestedProducer(Number(innerOriginal));
      const link = this.group.link(producer, this.history, inner);
      if (link) this.producers.set(inner, link);
      const child = this.visit(Number(element.child_collection_id), inner, [...outer, row], innerOriginal);
      return [{ element_identifier: identifier, child_collection: child }];
    });
    return { type, elements };
  }

  private findDataset({ hda_id: hda, ldda_id: ldda }: GalaxyRow): string | undefined {
    const { ownElements, elementCopies } = this.group.parts.outline;
    if (typeof hda === 'number' && ownElements.has(hda)) return this.group.context.idOf(HDA, hda);
    return elementCopies.get(getElementCopyKey(this.history, hda == null ? LDDA : HDA, hda ?? ldda))?.id;
  }
}

function describeFailure({ populated_state: state, populated_state_message: message }: GalaxyRow): string {
  if (state == null || state === 'ok') return '';
  if (state !== 'failed') return 'The elements of this collection were not yet known on the old Galaxy server.';
  return clipText(getText(message) || 'The collection could not be filled on the old Galaxy server.', 1024);
}

/** Adds the columns and rows that later releases of Galaxy have. Returns false if they cannot be kept. */
function addSampleSheet(
  tree: ModelStoreCollectionTree,
  collection: GalaxyRow | undefined,
  cells: CollectionWalk['cells'],
): boolean {
  const columns = tryReadJsonColumn(collection?.column_definitions);
  const rows = [...cells].map(([name, value]) => [name, tryReadJsonColumn(value)]).filter(([, row]) => row !== null);
  if (columns === null && rows.length === 0) return true;
  const { data: sheet } = sampleSheetSchema.safeParse({
    columns: columns === null ? [] : columns,
    rows: Object.fromEntries(rows),
  });
  if (sheet === undefined) return false;
  try {
    checkSheetSize(sheet);
  } catch (error) {
    if (isDomainError(error, 'datasets/bad-collection')) return false;
    throw error;
  }
  tree.column_definitions = sheet.columns;
  for (const element of tree.elements ?? []) {
    const { element_identifier: name } = element;
    if (Object.hasOwn(sheet.rows, name)) element.columns = sheet.rows[name];
  }
  return true;
}
