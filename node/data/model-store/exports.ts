/**
 * Encodes an export request as a download id. The archive is generated on download and nothing is stored, so the id
 * works on any node and after a restart. The id grants no access: the user must be able to read the exported item.
 */
import { historyErrors } from '../histories/errors.js';
import type { ArchiveExportOptions } from './export.js';
import { CONTENTS_DIGEST_CHARS } from './prepared-contents.js';

export type ArchiveFormat = 'tar.gz' | 'tar' | 'zip';
/** Export formats of an invocation: an archive, or a BioCompute Object without the data. */
export type InvocationExportFormat = ArchiveFormat | 'bco.json';

export type ArchiveExportRequest =
  | ({ of: 'history'; history: string; format: ArchiveFormat } & ArchiveExportOptions)
  | ({ of: 'invocation'; invocation: string; format: InvocationExportFormat } & ArchiveExportOptions)
  /** An export of only the files of a collection. */
  | { of: 'collection'; collection: string }
  /** An export of a single history item. */
  | ({ of: 'item'; kind: 'dataset' | 'collection'; id: string; format: ArchiveFormat } & ArchiveExportOptions);

/** Export formats. Only append to this list, because issued download ids contain an index into it. */
const FORMATS: readonly InvocationExportFormat[] = ['tar.gz', 'tar', 'zip', 'bco.json'];
const [FILES, DELETED, HIDDEN, COLLECTION, INVOCATION, ITEM] = [1 << 4, 1 << 5, 1 << 6, 1 << 7, 1 << 8, 1 << 9];
/**
 * A download id, formatted as a UUID as clients expect: the item's id, a byte of options, a byte for the kind, and
 * the digest of the contents, or zeros.
 */
const NAME = /^([0-9a-f]{8})-([0-9a-f]{4})-([0-9a-f]{4})-([0-9a-f]{2})(0[0-2])-([0-9a-f]{12})$/;
const NO_DIGEST = '0'.repeat(CONTENTS_DIGEST_CHARS);

export function encodeExportId(request: ArchiveExportRequest): string {
  const id = idOf(request);
  const flags = encodeFlags(request);
  const hex = (byte: number) => byte.toString(16).padStart(2, '0');
  return `${id.slice(0, 8)}-${id.slice(8, 12)}-${id.slice(12)}-${hex(flags & 0xff)}${hex(flags >> 8)}-${NO_DIGEST}`;
}

export function withContentsDigest(name: string, digest = NO_DIGEST): string {
  return name.slice(0, -CONTENTS_DIGEST_CHARS) + digest;
}

/** Returns the digest of what a download was prepared for. Ids from 0.5.0 and earlier have none. */
export function getContentsDigest(name: string): string | undefined {
  const digest = NAME.exec(name)?.at(-1);
  return digest === NO_DIGEST ? undefined : digest;
}

function idOf(request: ArchiveExportRequest): string {
  switch (request.of) {
    case 'history':
      return request.history;
    case 'invocation':
      return request.invocation;
    case 'collection':
      return request.collection;
    case 'item':
      return request.id;
  }
}

function encodeFlags(request: ArchiveExportRequest): number {
  if (request.of === 'collection') return COLLECTION;
  const { format, includeFiles, includeDeleted, includeHidden } = request;
  const flags = (includeFiles ? FILES : 0) | (includeDeleted ? DELETED : 0) | (includeHidden ? HIDDEN : 0);
  const kind = { history: 0, invocation: INVOCATION, item: ITEM }[request.of];
  const isCollection = request.of === 'item' && request.kind === 'collection';
  return FORMATS.indexOf(format) | flags | kind | (isCollection ? COLLECTION : 0);
}

/**
 * Decodes the export request from a download id.
 * @throws `histories/no-export`
 */
export function decodeExportId(name: string): ArchiveExportRequest {
  const parts = NAME.exec(name);
  if (parts === null) throw historyErrors('no-export', { id: name });
  const [, first, second, third, choices, kind] = parts;
  const id = `${first}${second}${third}`;
  const flags = Number.parseInt(`${kind}${choices}`, 16);
  if (flags === COLLECTION) return { of: 'collection', collection: id };
  const isInvocation = (flags & INVOCATION) !== 0;
  const isItem = (flags & ITEM) !== 0;
  const isCollection = (flags & COLLECTION) !== 0;
  const format = FORMATS[flags & 0xf];
  const options = {
    includeFiles: (flags & FILES) !== 0,
    includeDeleted: (flags & DELETED) !== 0,
    includeHidden: (flags & HIDDEN) !== 0,
  };
  // Reject flag combinations that no export request produces.
  if (format === undefined || (isCollection && !isItem)) throw historyErrors('no-export', { id: name });
  if (isInvocation) return { of: 'invocation', invocation: id, format, ...options };
  if (format === 'bco.json') throw historyErrors('no-export', { id: name });
  if (isItem) return { of: 'item', kind: isCollection ? 'collection' : 'dataset', id, format, ...options };
  return { of: 'history', history: id, format, ...options };
}
