/**
 * Uploads described by a spreadsheet: generates the template, with one row per file, and parses the completed one. The
 * result goes to the client's rule builder, which expects one URL per row, so a pair becomes two rows.
 */
import type { components } from '@galaxyproject/galaxy-api-client';
import {
  getColumnRowKey,
  isOptionalColumnTitle,
  type ParsedWorkbookColumn,
  type RecognizedWorkbookColumn,
  recognizeColumns,
  toParsedColumn,
} from './column-titles.js';
import { derivePairIdentifier, type ElementIdentifiersFromUrlsOptions, fillMissingIdentifiers } from './identifiers.js';
import { buildWorkbookParseLog, getWorkbookRowValuesByColumn } from './parse-log.js';
import type { Spreadsheet } from './spreadsheet.js';
import {
  blankNonTitleHeaderCells,
  cellText,
  createInvalidWorkbookError,
  findHeader,
  readSheetDataRows,
} from './table.js';
import { createUrlColumn, type WorkbookTemplate, type WorkbookTemplateColumn } from './template.js';

type Schemas = components['schemas'];
type ParsedFetchWorkbook = Schemas['ParsedFetchWorkbookForDatasets'] | Schemas['ParsedFetchWorkbookForCollections'];
type Row = Record<string, string | null>;

export const WORKBOOK_UPLOAD_TYPES = ['datasets', 'collection', 'collections'] as const;
export const WORKBOOK_UPLOAD_COLLECTION_TYPES = [
  'list',
  'list:paired',
  'list:list',
  'list:list:paired',
  'list:paired_or_unpaired',
] as const;
export type WorkbookUploadType = (typeof WORKBOOK_UPLOAD_TYPES)[number];
export type WorkbookUploadCollectionType = (typeof WORKBOOK_UPLOAD_COLLECTION_TYPES)[number];

const HASHES = ['hash_md5', 'hash_sha1', 'hash_sha256', 'hash_sha512'] as const;

export function buildUploadWorkbookTemplate(
  type: WorkbookUploadType,
  collectionType: WorkbookUploadCollectionType,
): WorkbookTemplate {
  const what = { datasets: 'datasets', collection: 'a collection', collections: 'collections' }[type];
  return {
    title: 'Galaxy Data Import',
    columns: type === 'datasets' ? [uri('URI'), named('Name')] : collectionColumns(type, collectionType),
    instructions: [
      'Enter one row for each file, or for each pair of files.',
      'You can add columns that describe the data. The second sheet lists the supported titles.',
      `Save the workbook and drop it on the page where you downloaded it. Galaxy then creates ${what} from it.`,
    ],
    extraColumns: true,
  };
}

function collectionColumns(
  type: WorkbookUploadType,
  collectionType: WorkbookUploadCollectionType,
): WorkbookTemplateColumn[] {
  const uris = collectionType.endsWith(':paired')
    ? [uri('URI 1 (Forward)'), uri('URI 2 (Reverse)')]
    : collectionType.endsWith(':paired_or_unpaired')
      ? [uri('URI 1 (Forward)'), uri('URI 2 (Optional/Reverse)')]
      : [uri('URI')];
  const lists = collectionType.startsWith('list:list')
    ? ['Outer List Identifier', 'Inner List Identifier']
    : ['List Identifier'];
  const identifiers = lists.map((title) => ({
    title,
    help: 'The name of the element, such as a sample name.',
  }));
  const collection = { title: 'Collection Name', help: 'Rows with the same collection name go into one collection.' };
  return [...uris, ...identifiers, ...(type === 'collections' ? [collection] : [])];
}

const uri = (title: string) => createUrlColumn(title, 50);
const named = (title: string): WorkbookTemplateColumn => ({ title, help: 'The name of the dataset in the history.' });

/**
 * Parses a completed upload workbook into columns and rows for the rule builder.
 * @throws `workbooks/unfit`
 */
export function parseUploadWorkbook(
  sheet: Spreadsheet,
  fill: ElementIdentifiersFromUrlsOptions | undefined,
): ParsedFetchWorkbook {
  const header = findHeader(sheet, (titles) => {
    const known = recognizeColumns(blankNonTitleHeaderCells(titles));
    return known.some(isUri) && !titles.some((title) => /^\w+:\/\//.test(title)) ? known.length : 0;
  });
  const columns = recognizeColumns(blankNonTitleHeaderCells(header.titles));
  const uris = columns.filter(isUri);
  const [first, second] = uris;
  if (first === undefined) throw createInvalidWorkbookError('it has no column titled URI or URL');
  if (uris.length > 2) {
    throw createInvalidWorkbookError(`it has more than two URL columns: ${uris.map(({ title }) => title).join(', ')}`);
  }
  const { lines, notes } = readSheetDataRows(sheet, header, {
    key: first.index,
    used: columns.map(({ index }) => index),
  });
  const log: ParsedFetchWorkbook['parse_log'] = buildWorkbookParseLog(sheet, columns, notes);
  const rows = lines.map(({ cells }) => texts(getWorkbookRowValuesByColumn(cells, columns)));
  const lists = columns.filter(({ type }) => type === 'list_identifiers');
  const inner = lists.at(-1);
  const split = second === undefined ? { rows, columns } : splitPairs(rows, columns, [first, second], inner);
  if (second !== undefined) {
    log.push({
      message: 'Each pair was split into two rows, with a new column that marks them as forward or reverse.',
      old_forward_column: toParsedColumn(first),
      old_reverse_column: toParsedColumn(second),
      new_paired_status_column: split.columns.length - 1,
    });
  }
  const parsed = { rows: split.rows, columns: split.columns.map(toParsedColumn), parse_log: log };
  const pairs = split.columns.find(({ type }) => type.startsWith('paired_'));
  if (inner === undefined && pairs === undefined) return { ...parsed, workbook_type: 'datasets' };

  const ranks = [...lists.map(() => 'list'), ...(pairs ? [pairs.type.replace('_identifier', '')] : [])].join(':');
  const type = WORKBOOK_UPLOAD_COLLECTION_TYPES.find((one) => one === ranks);
  if (type === undefined)
    throw createInvalidWorkbookError(
      `its columns describe a ${ranks} collection; the supported types are ${WORKBOOK_UPLOAD_COLLECTION_TYPES.join(', ')}`,
    );
  const from = [...lists, ...(second ? uris : pairs ? [pairs] : [])].map(toParsedColumn);
  log.push({ message: `The columns describe a ${type} collection.`, from_columns: from });
  // Do not fill in identifiers for pairs: the two rows of a pair would get different names.
  if (fill?.fill_inner_list_identifiers && inner && pairs === undefined) {
    const key = getColumnRowKey(inner);
    const given = rows.map((row) => ({ uri: row[getColumnRowKey(first)] ?? '', identifier: row[key] ?? null }));
    for (const [index, identifier] of fillMissingIdentifiers(given, fill).entries())
      (rows[index] as Row)[key] = identifier;
  }
  return { ...parsed, workbook_type: 'collection', collection_type: type };
}

function splitPairs(
  rows: readonly Row[],
  columns: readonly RecognizedWorkbookColumn[],
  [first, second]: readonly [RecognizedWorkbookColumn, RecognizedWorkbookColumn],
  inner: RecognizedWorkbookColumn | undefined,
): { rows: Row[]; columns: ParsedWorkbookColumn[] } {
  // If there is a checksum column for each file of the pair, merge the second column into the first.
  const sums = HASHES.flatMap((hash) => {
    const [one, two, more] = columns.filter(({ type }) => type === hash);
    return one && two && !more ? [[one, two] as const] : [];
  });
  const merged = [[first, second] as const, ...sums];
  const removed = new Set(merged.map(([, two]) => two));
  const maySingle = isOptionalColumnTitle(second.title);
  const marker: ParsedWorkbookColumn = {
    type: maySingle ? 'paired_or_unpaired_identifier' : 'paired_identifier',
    type_index: 0,
    title: maySingle ? 'Optional Paired Identifier' : 'Paired Identifier',
  };
  const splitRows = rows.flatMap((row) => {
    const [forward, reverse] = [row[getColumnRowKey(first)], row[getColumnRowKey(second)]];
    const common: Row = { ...row };
    for (const two of removed) delete common[getColumnRowKey(two)];
    if (inner && !row[getColumnRowKey(inner)] && forward && reverse)
      common[getColumnRowKey(inner)] = derivePairIdentifier(forward, reverse);
    const one = { ...common, [getColumnRowKey(marker)]: '1' };
    if (!reverse && maySingle) return [one];
    const ofSecond = Object.fromEntries(
      merged.map(([kept, two]) => [getColumnRowKey(kept), row[getColumnRowKey(two)] ?? null]),
    );
    return [one, { ...common, ...ofSecond, [getColumnRowKey(marker)]: '2' }];
  });
  return { rows: splitRows, columns: [...columns.filter((column) => !removed.has(column)), marker] };
}

const isUri = ({ type }: ParsedWorkbookColumn) => type === 'url' || type === 'url_deferred';

function texts(values: ReturnType<typeof getWorkbookRowValuesByColumn>): Row {
  return Object.fromEntries(
    Object.entries(values).map(([key, value]) => [key, value === null ? null : cellText(value)]),
  );
}
