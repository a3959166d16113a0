/** Yields the units of the datasets in some histories, with their permissions and origins. */
import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import { NO_QUOTA_SOURCE } from '../../../protocol/account/kinds/dataset.js';
import type { AccountView } from '../../../protocol/account/records.js';
import type { GalaxyImportContext, ImportFinding, ImportUnit } from '../context.js';
import type { GalaxyRow } from '../source/database.js';
import { readSharedFileFields, type SharedFileFields } from './copy-controls.js';
import { findDatasetsWithReader, listRoleDrafts, type TranslatedRoles } from './dataset-access.js';
import {
  buildDatasetDrafts,
  describeRunDependence,
  type GalaxyDatasetItem,
  type GalaxyDatasetTable,
  type PlacedGalaxyDataset,
  readDatasetItems,
} from './dataset-rows.js';
import type { HistoryGroup } from './history-group.js';
import { type ElementCopy, findElementsInUse, HDA, LDDA, type PlacedRow, selectByIds } from './history-outline.js';
import { getNumber, groupRows, indexRows, listNumbers, splitIntoPages } from './row-values.js';

const DATASETS_PER_UNIT = 250;
const COPIED_FROM_LDDA = 'copied_from_library_dataset_dataset_association_id';

/** Everything that the entries of one dataset depend on. */
interface HistoryDataset extends SharedFileFields {
  item: GalaxyDatasetItem;
  history: number;
  hid: number;
  /** Set for the hidden copy of a collection's element. */
  copyId: string | undefined;
  /** The nearest and the first of the datasets that it was copied from. */
  originals: number[];
  /** The library's dataset that it was copied from. */
  libraryDataset: number | undefined;
  convertedFrom: number | undefined;
  producer: { job: string; output?: string } | undefined;
  access: TranslatedRoles;
  manage: TranslatedRoles;
  isUnreadable: boolean;
  isOnlyCopy: boolean;
  isNarrowed: boolean;
  /** Whether the dataset is purged only because its history is. */
  isLeftBehind: boolean;
}

export async function* generateDatasetUnits(group: HistoryGroup): AsyncIterable<ImportUnit> {
  const { context } = group;
  const { outline, key } = group.parts;
  const copies = [...outline.elementCopies.values()];
  const lists: [string, GalaxyDatasetTable, (PlacedRow | ElementCopy)[]][] = [
    ['datasets', HDA, outline.datasets],
    ['elements', HDA, copies.filter(({ table }) => table === HDA)],
    ['library-elements', LDDA, copies.filter(({ table }) => table === LDDA)],
  ];
  for (const [name, table, places] of lists) {
    for (const [number, page] of splitIntoPages(places, DATASETS_PER_UNIT).entries()) {
      const datasets = await readDatasets(group, table, page);
      yield {
        key: `${key}/${name}/${number}`,
        source: [
          datasets,
          describeRunDependence(
            context,
            datasets.map(({ item }) => item),
          ),
        ],
        build: (view, report) => buildDrafts(context, view, datasets, report),
      };
    }
  }
}

async function readDatasets(
  group: HistoryGroup,
  table: GalaxyDatasetTable,
  places: readonly (PlacedRow | ElementCopy)[],
): Promise<HistoryDataset[]> {
  const { database } = group.context;
  const { user, access, origins } = group.parts;
  const areCopies = places.some((place) => 'id' in place);
  const { items, conversionsOf } = await database.snapshot(async () => {
    const rows = await database.select(table, { id: [...new Set(places.map(({ row }) => row.id))] });
    const own = areCopies ? [] : listNumbers(rows, 'id');
    const conversions = await selectByIds(
      database,
      'implicitly_converted_dataset_association',
      own,
      undefined,
      'hda_id',
    );
    return {
      items: await readDatasetItems(database, table, rows, areCopies ? undefined : user.row.id),
      conversionsOf: groupRows(conversions, 'hda_id'),
    };
  });
  const itemsByRow = new Map(items.map((item) => [item.row.id, item]));
  const unreadable = items.filter((item) => !access.mayRead(item.access)).map(({ row }) => row);
  const withReader = await findDatasetsWithReader(group.context, listNumbers(unreadable, 'dataset_id'));
  const histories = indexRows(group.parts.outline.histories);
  // Galaxy's clean-up scripts purge a history without its items, and Galaxy then counts them against nobody's quota.
  const remaining = places.filter(({ row, history }) => {
    const item = histories.get(history)?.purged ? itemsByRow.get(row.id) : undefined;
    return item !== undefined && !item.row.purged && !item.dataset?.purged;
  });
  const inUse = await findElementsInUse(database, areCopies ? [] : remaining.map(({ row }) => row.id), user.row.id);
  const leftBehind = new Set(remaining.filter(({ row }) => !inUse.has(row.id)));
  const parentOf = ({ row }: GalaxyDatasetItem) => getNumber(conversionsOf(row.id)[0]?.hda_parent_id);
  const sharedFieldsOf = await readSharedFileFields(group.context, user, items, parentOf);
  const datasets: HistoryDataset[] = [];
  for (const place of places) {
    const item = itemsByRow.get(place.row.id);
    if (item === undefined) continue;
    const { row } = item;
    const { history, hid } = place;
    const chain = table === HDA ? origins.datasetChain(row.id).slice(areCopies ? 0 : 1) : [];
    const libraryDataset = table === LDDA ? row.id : getNumber(row[COPIED_FROM_LDDA]);
    const isUnreadable = !access.mayRead(item.access);
    const { control, quotaSource } = sharedFieldsOf(item);
    const isCopy = areCopies || control !== undefined || chain.length > 0 || libraryDataset !== undefined;
    // A manager can open the record here, whereas in Galaxy the role belongs to the file that all copies share.
    const keepsManagers = !isCopy && !isUnreadable && access.hasAnyRole(item.manage);
    const roles = await access.translate(isUnreadable ? [] : item.access);
    const managers = await access.translate(keepsManagers ? item.manage : []);
    const manage = limitManagers(group, histories.get(history) as GalaxyRow, row, managers);
    const losesManagers = !keepsManagers && item.manage.length > Number(access.hasAnyRole(item.manage));
    datasets.push({
      item,
      history,
      hid,
      isUnreadable,
      manage,
      libraryDataset,
      isOnlyCopy: isUnreadable && !withReader.has(Number(row.dataset_id)),
      isLeftBehind: leftBehind.has(place),
      copyId: 'id' in place ? place.id : undefined,
      originals: [...new Set([chain[0], chain.at(-1)].flatMap((one) => one?.id ?? []))],
      convertedFrom: parentOf(item),
      control: isUnreadable ? undefined : control,
      // Galaxy counts only the datasets that are in the user's unpurged histories.
      quotaSource: areCopies || histories.get(history)?.purged ? NO_QUOTA_SOURCE : quotaSource,
      producer: table === HDA && !isUnreadable ? group.link(origins.datasetProducer(row.id), history) : undefined,
      // The name and the notes of an unreadable dataset are for its owner only.
      access: isUnreadable ? { ids: [user.account], drafts: [] } : roles,
      // The manager of an original keeps that right on the original, so an ordinary copy is not worth a finding.
      isNarrowed: Boolean(roles.isNarrowed || manage.isNarrowed || (losesManagers && !isCopy)),
    });
  }
  return datasets;
}

/** A manager can read a dataset by its id, so only those stay to whom its history shows it anyway. */
function limitManagers(
  { context, parts: { user, shares } }: HistoryGroup,
  history: GalaxyRow,
  row: GalaxyRow,
  managers: TranslatedRoles,
): TranslatedRoles {
  const isShown = !history.deleted && !history.purged && !row.deleted;
  if (isShown && history.published && history.importable) return managers;
  const isRecipient = (id: string) => isShown && shares[history.id]?.some((one) => context.accountOf(one) === id);
  const ids = managers.ids.filter((id) => id === user.account || isRecipient(id));
  return ids.length === managers.ids.length ? managers : { ids, drafts: [], isNarrowed: true };
}

async function buildDrafts(
  context: GalaxyImportContext,
  view: AccountView,
  datasets: readonly HistoryDataset[],
  report: (finding: ImportFinding) => void,
): Promise<DraftLogEntry[]> {
  const placed = datasets.map((one) => place(context, view, one));
  for (const { item, hid, copyId, isNarrowed, isLeftBehind, control } of datasets) {
    const about = { table: item.table, row: item.row.id };
    if (copyId !== undefined) report({ rule: 'element-copied', ...about, detail: `number ${hid}` });
    else if (hid !== item.row.hid) report({ rule: 'item-renumbered', ...about, detail: `number ${hid}` });
    if (isLeftBehind) report({ rule: 'dataset-history-purged', ...about });
    if (control && !item.row.purged) report({ rule: 'copy-controlled', ...about });
    if (isNarrowed) report({ rule: 'permissions-narrowed', ...about });
  }
  return [
    ...listRoleDrafts(datasets.flatMap(({ access, manage }) => [access, manage])),
    ...(await buildDatasetDrafts(context, view, placed, report)),
    ...placed.flatMap(({ fields }) => buildNumberRepair(view, 'dataset', fields.id, fields.hid)),
  ];
}

/** Between two units, a new item can have the number of a renumbered one, and the node may then have renumbered either. */
export function buildNumberRepair(
  view: AccountView,
  kind: 'dataset' | 'collection',
  id: string,
  hid: number,
): DraftLogEntry[] {
  return (view.get(kind, id)?.settledHid ?? hid) === hid ? [] : [createDraftEntry('item.hid', { kind, id, hid })];
}

function place({ idOf }: GalaxyImportContext, view: AccountView, dataset: HistoryDataset): PlacedGalaxyDataset {
  const {
    item,
    copyId,
    libraryDataset,
    convertedFrom,
    isUnreadable,
    manage,
    control = null,
    quotaSource = null,
  } = dataset;
  const id = copyId ?? idOf(HDA, item.row.id);
  const [nearest, first] = dataset.originals.map((row) => idOf(HDA, row));
  const isFromLibrary = nearest === undefined && libraryDataset !== undefined;
  const earlier = view.get('dataset', id);
  const fields: PlacedGalaxyDataset['fields'] = {
    id,
    history: idOf('history', dataset.history),
    hid: dataset.hid,
    access: dataset.access.ids,
    hasImportedRoles: true,
    ...((manage.ids.length > 0 || earlier?.manage) && { manage: manage.ids }),
    ...((control ?? earlier?.control) !== undefined && { control }),
    ...((quotaSource ?? earlier?.quotaSource) !== undefined && { quotaSource }),
    ...(nearest !== undefined && { copiedFrom: nearest }),
    ...(first !== undefined && { firstOriginal: first }),
    ...(isFromLibrary && { copiedFrom: idOf(LDDA, libraryDataset), isFromLibrary }),
    ...(convertedFrom !== undefined && { derivedFrom: idOf(HDA, convertedFrom) }),
    ...dataset.producer,
    ...(copyId !== undefined && { visible: false, annotation: null, ...(isUnreadable && { tags: [] }) }),
  };
  return { item, fields, isOnlyCopy: dataset.isOnlyCopy, isUnreadable, isPurged: dataset.isLeftBehind };
}
