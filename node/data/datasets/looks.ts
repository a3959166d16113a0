/**
 * A second look at a dataset's bytes: when it is given another datatype, or her user asks what it is. What is seen then
 * (peek, counts, columns) goes into the log beside the new datatype; the content itself stays as its job left it.
 *
 * A request waits for it, so large files are not counted: their size stands for the counts. The node hands in datatypes
 * that do not hold up its other requests (look-thread.ts).
 * Rejected: a job for each look, as Galaxy queues one; she would see the old columns until it ran.
 */
import { type Content, type Inspected, mainFile } from '../../../protocol/account/entries.js';
import type { JsonObject } from '../../../protocol/account/entry.js';
import type { DatasetRecord } from '../../../protocol/account/records.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import type { Datatypes, InspectLimits } from '../../formats/datatypes/datatypes.js';
import { unpackedType } from '../../formats/datatypes/inspect.js';
import { COMPRESSION_HEAD_BYTES, compressionOf, readPrefix } from '../../formats/datatypes/prefix.js';
import { datasetErrors } from './errors.js';

export interface LooksDeps {
  datatypes: Pick<Datatypes, 'inspect'>;
}

type Packing = 'gzip' | 'bzip2' | 'xz' | 'none';
const SUFFIXES: Readonly<Record<Packing, string>> = { gzip: '.gz', bzip2: '.bz2', xz: '.xz', none: '' };

const LIMITS: InspectLimits = { countedBytesMax: 256 * 1024 ** 2, decompressedBytesMax: 256 * 1024 ** 2 };
/** What a log entry has room for. */
const PEEK_CHARS_MAX = 8192;
const BLURB_CHARS_MAX = 1024;

/** A main file that can be read here. */
export interface SeenFile {
  id: string;
  path: string;
}

/** `auto`: as the datatype that the bytes speak for. */
export async function look(
  { datatypes }: LooksDeps,
  file: SeenFile,
  extension: string,
  validates = false,
): Promise<Inspected> {
  const seen = await datatypes.inspect(file.path, extension, validates ? { ...LIMITS, validates } : LIMITS);
  return {
    extension: extension === 'auto' ? seen.extension : extension,
    blob: file.id,
    peek: seen.peek.slice(0, PEEK_CHARS_MAX),
    blurb: seen.blurb.slice(0, BLURB_CHARS_MAX),
    metadata: seen.metadata,
    ...(seen.validation ? { validation: seen.validation } : {}),
  };
}

/**
 * What keeps a dataset from being of that datatype: it is compressed and the datatype is plain text, or the reverse. Its
 * tools would read noise, and many end well with that. Where the bytes are elsewhere, the datatype that they were found
 * to have speaks for them.
 */
export async function wronglyPacked(
  { datatypes }: { datatypes: Pick<Datatypes, 'get'> },
  name: string,
  content: Content | undefined,
  file: SeenFile | undefined,
  extension: string,
) {
  const wanted = packingOf(datatypes, extension);
  if (wanted === undefined || mainFile(content) === undefined || content?.size === 0) return undefined;
  const found = file
    ? (compressionOf((await readPrefix(file.path, COMPRESSION_HEAD_BYTES)).bytes) ?? 'none')
    : packingOf(datatypes, content?.extension ?? '');
  if (found === undefined || found === wanted) return undefined;
  const fitting = unpackedType(extension) + SUFFIXES[found];
  return datasetErrors('wrongly-packed', {
    name,
    found: found === 'none' ? 'not compressed' : `compressed with ${found}`,
    extension,
    better: datatypes.get(fitting) ? fitting : 'auto',
  });
}

/** Undefined: the datatype does not say. */
function packingOf(datatypes: Pick<Datatypes, 'get'>, extension: string): Packing | undefined {
  const name = extension.toLowerCase();
  if (/(?:^|\.)(?:t?gz)$|bgzip$/.test(name)) return 'gzip';
  if (/(?:^|\.)bz2$/.test(name)) return 'bzip2';
  if (/(?:^|\.)xz$/.test(name)) return 'xz';
  return name === 'txt' || datatypes.get(name)?.parents.includes('txt') ? 'none' : undefined;
}

/** What an entry says of a look: what was seen, and that every word of hers about metadata gives way to it. */
export function seenFields(record: Pick<DatasetRecord, 'metadata'>, seen: Inspected | undefined): JsonObject {
  if (seen === undefined) return {};
  // Null removes in the log.
  const said = Object.keys(record.metadata).map((field) => [field, null]);
  return { inspected: seen, ...(said.length > 0 ? { metadata: Object.fromEntries(said) } : {}) };
}

/** The datatype that the bytes speak for. They must be here. */
export function sniff(
  { blobs, datatypes }: { blobs: Pick<BlobStore, 'path'>; datatypes: Pick<Datatypes, 'sniff'> },
  blob: string,
): Promise<string> {
  return datatypes.sniff(blobs.path(blob));
}
