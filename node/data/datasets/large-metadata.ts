/** Metadata values that are too large for the account log. They are stored in a metadata file, which tools read. */
import { readFileSync } from 'node:fs';
import { z } from 'zod';
import type { DatasetContent, DatasetContentFile } from '../../../protocol/account/entries.js';
import type { JsonObject } from '../../../protocol/account/entry.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import { getErrnoCode } from '../../../protocol/blobs/disk.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { parseEmbeddedJsonString } from '../../../protocol/runtime/input/json.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import { addLargeMetadata } from '../../toolbox/dataset-attributes.js';
import { dropLargestValues } from '../model-store/clipped-fields.js';
import type { ComputedDatasetState } from './item-info.js';

export const LARGE_METADATA_FILE = 'large_metadata';
/** The file is read synchronously. This is above the 5 MiB that Galaxy allows one value by default. */
export const LARGE_METADATA_BYTES_MAX = 32 * 1024 ** 2;
/** Leaves space for the file's other fields. */
export const LARGE_VALUES_BYTES_MAX = LARGE_METADATA_BYTES_MAX - 2048;

/** The values hold only while the dataset has this datatype. */
const fileSchema = z.object({ extension: z.string(), values: z.record(z.string(), z.unknown()) });

/** Omits the largest values if they exceed the limit. A job that reads one of those fails. */
export function formatLargeMetadata(extension: string, values: JsonObject): string {
  return JSON.stringify({ extension, values: dropLargestValues(values, LARGE_VALUES_BYTES_MAX).kept });
}

export function isLargeMetadataFile({ role, path }: Pick<DatasetContentFile, 'role' | 'path'>): boolean {
  return role === 'metadata' && path === LARGE_METADATA_FILE;
}

/** Returns a dataset with the large values that this node has, for a response about that one dataset. */
export function withLargeMetadata(blobs: Pick<BlobStore, 'path'>, dataset: ComputedDatasetState): ComputedDatasetState {
  const { content, extension, metadata, purged } = dataset;
  const large = content && !purged ? new LargeMetadataReader(blobs).read(content, extension) : undefined;
  return large && Object.keys(large).length > 0 ? { ...dataset, metadata: addLargeMetadata(metadata, large) } : dataset;
}

/** Reads large metadata, and remembers the latest files, which the datasets of one genome share. */
export class LargeMetadataReader {
  private readonly cache = new LruCache<string, { size: number; data: z.output<typeof fileSchema> | undefined }>(
    LARGE_METADATA_BYTES_MAX,
    ({ size }) => size,
  );

  constructor(private readonly blobs: Pick<BlobStore, 'path'>) {}

  /** Returns undefined while the file is on another node. A job fetches it with the dataset's other files. */
  read(content: DatasetContent, extension: string): JsonObject | undefined {
    const file = content.files.find(isLargeMetadataFile);
    if (file === undefined || file.size > LARGE_METADATA_BYTES_MAX) return {};
    try {
      const parsed = this.cache.get(file.blob) ?? this.parse(file);
      return parsed.data?.extension === extension ? (parsed.data.values as JsonObject) : {};
    } catch (error) {
      if (!isDomainError(error) && getErrnoCode(error) !== 'ENOENT') throw error;
      return undefined;
    }
  }

  private parse({ blob, size }: DatasetContentFile) {
    const text = readFileSync(this.blobs.path(blob), 'utf8');
    const parsed = { size, data: fileSchema.safeParse(parseEmbeddedJsonString(text, 'The metadata')).data };
    this.cache.set(blob, parsed);
    return parsed;
  }
}
