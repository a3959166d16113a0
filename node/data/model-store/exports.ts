/**
 * The names of what people ask to take away. Nothing is made before it is fetched, and nothing is kept: the name itself
 * says what was asked for, so it is good at every node that its owner comes to, and after a restart. It opens nothing by
 * itself: whoever uses it must be able to read what it names.
 */
import { historyErrors } from '../histories/errors.js';
import type { ExportOptions } from './export.js';

export type ArchiveFormat = 'tar.gz' | 'tar' | 'zip';
/** An invocation is also told as a BioCompute Object, without its data. */
export type InvocationFormat = ArchiveFormat | 'bco.json';

export type Wanted =
  | ({ of: 'history'; history: string; format: ArchiveFormat } & ExportOptions)
  | ({ of: 'invocation'; invocation: string; format: InvocationFormat } & ExportOptions)
  /** A collection as its files alone. */
  | { of: 'collection'; collection: string }
  /** One item of a history. */
  | ({ of: 'item'; kind: 'dataset' | 'collection'; id: string; format: ArchiveFormat } & ExportOptions);

/** Their places in this list are in names that people hold: it only grows. */
const FORMATS: readonly InvocationFormat[] = ['tar.gz', 'tar', 'zip', 'bco.json'];
const [FILES, DELETED, HIDDEN, COLLECTION, INVOCATION, ITEM] = [1 << 4, 1 << 5, 1 << 6, 1 << 7, 1 << 8, 1 << 9];
/** In the form of a UUID, as clients expect it: the id of the thing, a byte of choices, one of its kind, and zeros. */
const NAME = /^([0-9a-f]{8})-([0-9a-f]{4})-([0-9a-f]{4})-([0-9a-f]{2})(0[0-2])-0{12}$/;

export function exportName(wanted: Wanted): string {
  const id = idOf(wanted);
  const marks = marksOf(wanted);
  const hex = (byte: number) => byte.toString(16).padStart(2, '0');
  return `${id.slice(0, 8)}-${id.slice(8, 12)}-${id.slice(12)}-${hex(marks & 0xff)}${hex(marks >> 8)}-${'0'.repeat(12)}`;
}

function idOf(wanted: Wanted): string {
  switch (wanted.of) {
    case 'history':
      return wanted.history;
    case 'invocation':
      return wanted.invocation;
    case 'collection':
      return wanted.collection;
    case 'item':
      return wanted.id;
  }
}

function marksOf(wanted: Wanted): number {
  if (wanted.of === 'collection') return COLLECTION;
  const { format, includeFiles, includeDeleted, includeHidden } = wanted;
  const marks = (includeFiles ? FILES : 0) | (includeDeleted ? DELETED : 0) | (includeHidden ? HIDDEN : 0);
  const kind = { history: 0, invocation: INVOCATION, item: ITEM }[wanted.of];
  const isCollection = wanted.of === 'item' && wanted.kind === 'collection';
  return FORMATS.indexOf(format) | marks | kind | (isCollection ? COLLECTION : 0);
}

/** Errors: `histories/no-export`. */
export function wantedBy(name: string): Wanted {
  const parts = NAME.exec(name);
  if (parts === null) throw historyErrors('no-export', { id: name });
  const [, first, second, third, choices, kind] = parts;
  const id = `${first}${second}${third}`;
  const marks = Number.parseInt(`${kind}${choices}`, 16);
  if (marks === COLLECTION) return { of: 'collection', collection: id };
  const isInvocation = (marks & INVOCATION) !== 0;
  const isItem = (marks & ITEM) !== 0;
  const isCollection = (marks & COLLECTION) !== 0;
  const format = FORMATS[marks & 0xf];
  const options = {
    includeFiles: (marks & FILES) !== 0,
    includeDeleted: (marks & DELETED) !== 0,
    includeHidden: (marks & HIDDEN) !== 0,
  };
  // A mark that no such export has is in no name.
  if (format === undefined || (isCollection && !isItem)) throw historyErrors('no-export', { id: name });
  if (isInvocation) return { of: 'invocation', invocation: id, format, ...options };
  if (format === 'bco.json') throw historyErrors('no-export', { id: name });
  if (isItem) return { of: 'item', kind: isCollection ? 'collection' : 'dataset', id, format, ...options };
  return { of: 'history', history: id, format, ...options };
}
