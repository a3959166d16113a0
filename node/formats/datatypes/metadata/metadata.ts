/**
 * This folder detects the metadata that only some datatypes have. This file chooses the reader, and applies the limits.
 * A file that is too large or malformed gets no fields rather than partial ones.
 */
import { createReadStream } from 'node:fs';
import type { JsonObject } from '../../../../protocol/account/entry.js';
import { decompressFile, type StreamCompression } from '../../archives/decompress.js';
import { UnreadableArchiveError } from '../../archives/unreadable-archive-error.js';
import { type DetectedTextEncoding, transcodeToUtf8 } from '../text-encoding.js';
import { readArchiveMetadata } from './archive-metadata.js';
import { readHdf5Metadata } from './hdf5-metadata.js';
import { readImageMetadata } from './image-metadata.js';
import { LINE_READERS, TooManyNamesError } from './line-readers.js';

const LINE_CHARS_MAX = 32 * 1024 * 1024;

export interface TextMetadataSource {
  file: string;
  packing: StreamCompression | undefined;
  form: DetectedTextEncoding;
  /** Maximum number of decompressed bytes to read. */
  bytesMax: number;
}

/** Detects the fields of a binary datatype. `lineage` is the datatype and its ancestors. */
export async function detectBinaryMetadata(file: string, lineage: readonly string[]): Promise<JsonObject> {
  for (const read of [readImageMetadata, readArchiveMetadata, readHdf5Metadata]) {
    const fields = await read(file, lineage);
    if (fields) return fields;
  }
  return {};
}

/** Detects the fields of a text datatype. `known` holds the line counts and columns, which a reader may correct. */
export async function detectTextMetadata(
  { file, packing, form, bytesMax }: TextMetadataSource,
  lineage: readonly string[],
  known: JsonObject,
): Promise<JsonObject> {
  const [reader] = lineage.flatMap((type) => LINE_READERS.get(type)?.(known) ?? []);
  if (reader === undefined) return {};
  const decoder = new TextDecoder();
  let rest = '';
  let seen = 0;
  try {
    const source = packing ? decompressFile(file, packing) : createReadStream(file, { highWaterMark: 256 * 1024 });
    for await (const bytes of transcodeToUtf8(source, form)) {
      seen += bytes.length;
      if (seen > bytesMax || rest.length > LINE_CHARS_MAX) return {};
      const lines = decoder.decode(bytes, { stream: true }).split('\n');
      lines[0] = rest + lines[0];
      rest = lines.pop() ?? '';
      for (const line of lines) if (reader.add(line.replace(/\r$/, '')) === 'done') return reader.end();
    }
    if (rest !== '') reader.add(rest);
    return reader.end();
  } catch (error) {
    if (error instanceof UnreadableArchiveError || error instanceof TooManyNamesError) return {};
    throw error;
  }
}
