/**
 * Infers a workbook column's purpose from its title, such as "MD5 sum", "md5" or "Hash (MD5)". The keywords and their
 * order match Galaxy's, so a title means the same in both.
 */
import type { components } from '@galaxyproject/galaxy-api-client';

export type ParsedWorkbookColumn = components['schemas']['ParsedColumn'];
export type WorkbookColumnType = ParsedWorkbookColumn['type'];

/**
 * Title keywords and their column types. An exact match is tried first, then a prefix or suffix; the first match wins.
 */
const TITLES: readonly (readonly [word: string, target: WorkbookColumnType])[] = [
  ['name', 'name'],
  ['listname', 'collection_name'],
  ['collectionname', 'collection_name'],
  ['uri', 'url'],
  ['url', 'url'],
  ['urldeferred', 'url_deferred'],
  ['deferredurl', 'url_deferred'],
  ['genome', 'dbkey'],
  ['dbkey', 'dbkey'],
  ['genomebuild', 'dbkey'],
  ['build', 'dbkey'],
  ['filetype', 'file_type'],
  ['extension', 'file_type'],
  ['fileextension', 'file_type'],
  ['type', 'file_type'],
  ['info', 'info'],
  ['tag', 'tags'],
  ['grouptag', 'group_tags'],
  ['nametag', 'name_tag'],
  ['listidentifier', 'list_identifiers'],
  ['pairedidentifier', 'paired_identifier'],
  ...(['md5', 'sha1', 'sha256', 'sha512'] as const).flatMap((hash) =>
    [`hash${hash}sum`, `hash${hash}`, `${hash}hash`, `${hash}sum`, hash].map((word) => [word, `hash_${hash}`] as const),
  ),
];

export interface RecognizedWorkbookColumn extends ParsedWorkbookColumn {
  /** Zero-based position of the column in the sheet. */
  index: number;
}

export function inferColumnTypeFromTitle(title: string): WorkbookColumnType | undefined {
  const plain = title.toLowerCase().replace(/[\s()\-_]|optional/g, '');
  const found =
    TITLES.find(([word]) => plain === word) ?? TITLES.find(([word]) => plain.startsWith(word) || plain.endsWith(word));
  return found?.[1];
}

/** Returns the columns whose titles Galaxy recognises, starting at index `from`. Other columns are the user's notes. */
export function recognizeColumns(titles: readonly string[], from = 0): RecognizedWorkbookColumn[] {
  const seen = new Map<WorkbookColumnType, number>();
  return titles.flatMap((title, index) => {
    const target = index < from ? undefined : inferColumnTypeFromTitle(title);
    if (target === undefined) return [];
    const before = seen.get(target) ?? 0;
    seen.set(target, before + 1);
    const type =
      target === 'paired_identifier' && isOptionalColumnTitle(title) ? 'paired_or_unpaired_identifier' : target;
    return [{ type, type_index: before, title, index }];
  });
}

/** Whether a column title marks it as optional. With an optional second URL, only some rows are pairs. */
export function isOptionalColumnTitle(title: string): boolean {
  return title.toLowerCase().includes('optional');
}

/** Returns the key of a column's value in a parsed row, such as `url` or `url_1`. */
export function getColumnRowKey({
  type,
  type_index: index,
}: Pick<ParsedWorkbookColumn, 'type' | 'type_index'>): string {
  return index === 0 ? type : `${type}_${index}`;
}

export function toParsedColumn({ type, type_index, title }: ParsedWorkbookColumn): ParsedWorkbookColumn {
  return { type, type_index, title };
}

/** Optional columns that users can add to a workbook, documented in every template. */
export const OPTIONAL_WORKBOOK_COLUMNS: readonly { label: string; help: string; titles: string }[] = [
  { label: 'Name', help: 'The name of the dataset in the history.', titles: 'Name' },
  { label: 'Genome', help: 'The genome build that the data belongs to, such as hg38.', titles: 'Genome, DBKey, Build' },
  { label: 'Info', help: 'A note that is shown with the dataset.', titles: 'Info' },
  { label: 'Type', help: 'The datatype of the file, such as fastqsanger.gz.', titles: 'File Type, Extension' },
  { label: 'Tags', help: 'Tags for the dataset, separated by commas.', titles: 'Tag' },
  {
    label: 'Group tags',
    help: 'Tags that results inherit, as key:value, for factors of an experiment.',
    titles: 'Group Tag',
  },
  { label: 'Name tag', help: 'A tag that results inherit and that is shown with a #.', titles: 'Name Tag' },
  ...['MD5', 'SHA-1', 'SHA-256', 'SHA-512'].map((hash) => ({
    label: `${hash} sum`,
    help: 'The file is rejected if its checksum does not match this value.',
    titles: `${hash}, ${hash} Sum`,
  })),
];
