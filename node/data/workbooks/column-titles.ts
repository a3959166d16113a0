/**
 * What a column of a workbook is for, by its title: people write "MD5 sum", "md5" and "Hash (MD5)". Names and order are
 * those that Galaxy goes by, so a title means the same in both.
 */
import type { components } from '@galaxyproject/galaxy-api-client';

export type ParsedColumn = components['schemas']['ParsedColumn'];
export type Target = ParsedColumn['type'];

/** A title as it is, then one that begins or ends with such a word; the first that fits counts. */
const TITLES: readonly (readonly [word: string, target: Target])[] = [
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

export interface TitledColumn extends ParsedColumn {
  /** Where it stands in the sheet. */
  index: number;
}

export function targetOf(title: string): Target | undefined {
  const plain = title.toLowerCase().replace(/[\s()\-_]|optional/g, '');
  const found =
    TITLES.find(([word]) => plain === word) ?? TITLES.find(([word]) => plain.startsWith(word) || plain.endsWith(word));
  return found?.[1];
}

/** Those that say something to Galaxy; others are the user's own notes. `from`: the first that is looked at. */
export function titledColumns(titles: readonly string[], from = 0): TitledColumn[] {
  const seen = new Map<Target, number>();
  return titles.flatMap((title, index) => {
    const target = index < from ? undefined : targetOf(title);
    if (target === undefined) return [];
    const before = seen.get(target) ?? 0;
    seen.set(target, before + 1);
    const type = target === 'paired_identifier' && isOptional(title) ? 'paired_or_unpaired_identifier' : target;
    return [{ type, type_index: before, title, index }];
  });
}

/** A second address that may lack makes pairs of some rows only. */
export function isOptional(title: string): boolean {
  return title.toLowerCase().includes('optional');
}

/** The key of its values in a row: `url`, `url_1`. */
export function keyOf({ type, type_index: index }: Pick<ParsedColumn, 'type' | 'type_index'>): string {
  return index === 0 ? type : `${type}_${index}`;
}

export function parsedColumn({ type, type_index, title }: ParsedColumn): ParsedColumn {
  return { type, type_index, title };
}

/** Told with every template: titles that may be added to it. */
export const EXTRA_COLUMNS: readonly { label: string; help: string; titles: string }[] = [
  { label: 'Name', help: 'What the dataset is called in the history.', titles: 'Name' },
  { label: 'Genome', help: 'The genome build that the data belongs to, such as hg38.', titles: 'Genome, DBKey, Build' },
  { label: 'Info', help: 'A remark that is shown with the dataset.', titles: 'Info' },
  { label: 'Type', help: 'The datatype of the file, such as fastqsanger.gz.', titles: 'File Type, Extension' },
  { label: 'Tags', help: 'Tags of the dataset, with commas between them.', titles: 'Tag' },
  {
    label: 'Group tags',
    help: 'Tags that results inherit, as key:value, for factors of an experiment.',
    titles: 'Group Tag',
  },
  { label: 'Name tag', help: 'A tag that results inherit and that is shown with a #.', titles: 'Name Tag' },
  ...['MD5', 'SHA-1', 'SHA-256', 'SHA-512'].map((hash) => ({
    label: `${hash} sum`,
    help: 'The file is refused when it arrives with another sum.',
    titles: `${hash}, ${hash} Sum`,
  })),
];
