/** Metadata values that are too large for the account log. They are stored in a metadata file, which tools read. */
import { readFileSync } from 'node:fs';
import { z } from 'zod';
import type { DatasetContent, DatasetContentFile } from '../../../protocol/account/entries.js';
import type { JsonObject } from '../../../protocol/account/entry.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import { getErrnoCode } from '../../../protocol/blobs/disk.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { parseEmbeddedJsonString } from '../../../protocol/runtime/input/json.js';

export const LARGE_METADATA_FILE = 'large_metadata';
/** The file is read synchronously. This is above the 5 MiB that Galaxy allows one value by default. */
export const LARGE_METADATA_BYTES_MAX = 8 * 1024 ** 2;

/** The values hold only while the dataset has this datatype. */
const fileSchema = z.object({ extension: z.string(), values: z.record(z.string(), z.unknown()) });

export function formatLargeMetadata(extension: string, values: JsonObject): string {
  return JSON.stringify({ extension, values });
}

export function isLargeMetadataFile({ role, path }: Pick<DatasetContentFile, 'role' | 'path'>): boolean {
  return role === 'metadata' && path === LARGE_METADATA_FILE;
}

/** Returns undefined while the file is on another node. A job fetches it with the dataset's other files. */
export function readLargeMetadata(
  blobs: Pick<BlobStore, 'path'>,
  content: DatasetContent,
  extension: string,
): JsonObject | undefined {
  const file = content.files.find(isLargeMetadataFile);
  if (file === undefined || file.size > LARGE_METADATA_BYTES_MAX) return {};
  try {
    const text = readFileSync(blobs.path(file.blob), 'utf8');
    const { data } = fileSchema.safeParse(parseEmbeddedJsonString(text, 'The metadata'));
    return data?.extension === extension ? (data.values as JsonObject) : {};
  } catch (error) {
    if (!isDomainError(error) && getErrnoCode(error) !== 'ENOENT') throw error;
    return undefined;
  }
}
