/** Schemas for dataset content as stored in log entries. */
import { createHash } from 'node:crypto';
import { z } from 'zod';
import { type BlobReferencedByLogEntry, jsonObject, timestampSchema } from './kind.js';

/** One file of a dataset's content. `path` is relative and only for extra and metadata files. */
export const datasetContentFileSchema = z.object({
  role: z.enum(['primary', 'extra', 'metadata']),
  path: z.string().max(4096),
  blob: z.string().max(128),
  size: z.number().int().nonnegative(),
});
export type DatasetContentFile = z.output<typeof datasetContentFileSchema>;

/**
 * A primary file that is linked instead of copied, from a folder configured on one node. It is not a blob and is not
 * replicated. Its content is identified by location, size and modification time.
 */
export const linkedFileSchema = z.object({
  /** PeerId of the node that has the file. `nodeName` is that node's display name. */
  node: z.string().max(128),
  nodeName: z.string().max(255),
  /** The file's location on its node, as `gxfiles://FOLDER/path`. */
  uri: z.string().max(4096),
  size: z.number().int().nonnegative(),
  changedAt: timestampSchema,
});
export type LinkedFile = z.output<typeof linkedFileSchema>;

export const fileHashSchema = z.object({
  algorithm: z.enum(['md5', 'sha1', 'sha256', 'sha512']),
  value: z.string().max(128),
});
export type FileHash = z.output<typeof fileHashSchema>;

/** Galaxy's names for the hash algorithms. */
export const GALAXY_HASH_ALGORITHM_NAMES = { md5: 'MD5', sha1: 'SHA-1', sha256: 'SHA-256', sha512: 'SHA-512' } as const;

/** The source URI of an upload and the checksums that it was verified against. */
export const uploadSourceAndHashesSchema = z.object({
  uri: z.string().max(1024).optional(),
  hashes: z.array(fileHashSchema).max(10).optional(),
});

/** Upload options for a deferred dataset, applied when its content is fetched. */
export const deferredDatasetUploadOptionsSchema = z.object({
  /** The datatype, or `auto` to detect it from the content. */
  extension: z.string().max(255),
  toPosixLines: z.boolean(),
  spaceToTab: z.boolean(),
  autoDecompress: z.boolean(),
  /** PeerId of the node at which a `gxfiles://` URI was chosen, since it holds within one institution. Absent up to 0.3.0. */
  sourceNode: z.string().max(128).optional(),
  /**
   * Without `sourceNode`: the account from which the dataset was first copied, and the id of its original if an earlier
   * release had copied it into that account. Absent up to 0.4.0.
   */
  sourceOwner: z.object({ account: z.string().max(128), original: z.string().max(128).optional() }).optional(),
});

/** The result of validating a whole file. It applies only while the dataset has this extension. */
export const datatypeValidationResultSchema = z.object({
  extension: z.string().max(255),
  state: z.enum(['ok', 'invalid', 'unknown']),
  message: z.string().max(255),
});
export type DatatypeValidationResult = z.output<typeof datatypeValidationResultSchema>;

/**
 * A dataset's content, set by its job's outcome, or at creation for a copy. It counts as safe (fully replicated) when
 * all its files do.
 */
export const datasetContentSchema = z.object({
  state: z.enum(['ok', 'empty', 'error', 'failed_metadata', 'discarded']),
  extension: z.string().max(255),
  /** The dataset's files, primary file first unless it is `linked`. Empty if the job failed before writing output. */
  files: z.array(datasetContentFileSchema).max(1000),
  linked: linkedFileSchema.optional(),
  origin: uploadSourceAndHashesSchema.optional(),
  /** Present if the content has not been fetched. There are then no files, regardless of `state`. */
  deferred: deferredDatasetUploadOptionsSchema.optional(),
  validation: datatypeValidationResultSchema.optional(),
  size: z.number().int().nonnegative(),
  /** The first lines as plain text. Usually empty, so read it through `DatasetPeeks`; see peeks.ts. */
  peek: z.string().max(8192),
  blurb: z.string().max(1024),
  info: z.string().max(4096),
  /** Datatype metadata by Galaxy's names: data_lines, columns, column_types, sequences, … */
  metadata: jsonObject,
  /** The original file name, if the content was uploaded. */
  createdFrom: z.string().max(1024).optional(),
});
export type DatasetContent = z.output<typeof datasetContentSchema>;

/**
 * The peek, blurb and metadata recomputed after a datatype change. They override the content's own values while the
 * dataset still has this extension and this blob.
 */
export const recomputedMetadataSchema = z.object({
  extension: z.string().max(255),
  blob: z.string().max(128),
  peek: z.string().max(8192),
  blurb: z.string().max(1024),
  metadata: jsonObject,
  validation: datatypeValidationResultSchema.optional(),
});
export type RecomputedMetadata = z.output<typeof recomputedMetadataSchema>;

/** Returns the `listedFor` index key for datasets that link to files on the given node. */
export function getLinkedFileIndexKey(node: string): string {
  return `linked at ${node}`;
}

export function getLinkedFileIndexKeys(contents: readonly (Pick<DatasetContent, 'linked'> | undefined)[]): string[] {
  return contents.flatMap((one) => (one?.linked === undefined ? [] : [getLinkedFileIndexKey(one.linked.node)]));
}

export function getFileBlobs(files: readonly DatasetContentFile[] | undefined): BlobReferencedByLogEntry[] {
  return (files ?? []).map(({ blob, size }) => ({ blob, size }));
}

/** A dataset's primary file: either a blob or a linked file that stays on its node. */
export interface DatasetPrimaryFile {
  /** Identifies the file's content. The id changes whenever the content may have changed. */
  id: string;
  size: number;
  linked?: LinkedFile;
}

export function getPrimaryFile(
  content: Pick<DatasetContent, 'files' | 'linked'> | undefined,
): DatasetPrimaryFile | undefined {
  const file = content?.files.find(({ role }) => role === 'primary');
  if (file !== undefined) return { id: file.blob, size: file.size };
  const linked = content?.linked;
  if (linked === undefined) return undefined;
  const { node, uri, size, changedAt } = linked;
  const hash = createHash('sha256')
    .update(JSON.stringify([node, uri, size, changedAt]))
    .digest('hex');
  return { id: `linked-${hash.slice(0, 32)}`, size, linked };
}
