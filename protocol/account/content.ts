/** Schemas for dataset content as stored in log entries. */
import { createHash } from 'node:crypto';
import { z } from 'zod';
import { jsonObject, type NamedBlob, time } from './kind.js';

/** One file of a dataset's content. `path` is relative and only for extra and metadata files. */
export const contentFile = z.object({
  role: z.enum(['primary', 'extra', 'metadata']),
  path: z.string().max(4096),
  blob: z.string().max(128),
  size: z.number().int().nonnegative(),
});
export type ContentFile = z.output<typeof contentFile>;

/**
 * A primary file that is linked instead of copied, from a folder configured on one node. It is not a blob and is not
 * replicated. Its content is identified by location, size and modification time.
 */
export const linkedFile = z.object({
  /** PeerId of the node that has the file. `nodeName` is that node's display name. */
  node: z.string().max(128),
  nodeName: z.string().max(255),
  /** The file's location on its node, as `gxfiles://FOLDER/path`. */
  uri: z.string().max(4096),
  size: z.number().int().nonnegative(),
  changedAt: time,
});
export type LinkedFile = z.output<typeof linkedFile>;

export const fileHash = z.object({
  algorithm: z.enum(['md5', 'sha1', 'sha256', 'sha512']),
  value: z.string().max(128),
});
export type FileHash = z.output<typeof fileHash>;

/** Galaxy's names for the hash algorithms. */
export const HASH_NAMES = { md5: 'MD5', sha1: 'SHA-1', sha256: 'SHA-256', sha512: 'SHA-512' } as const;

/** The source URI of an upload and the checksums that it was verified against. */
export const origin = z.object({
  uri: z.string().max(1024).optional(),
  hashes: z.array(fileHash).max(10).optional(),
});

/** Upload options for a deferred dataset, applied when its content is fetched. */
export const deferral = z.object({
  /** The datatype, or `auto` to detect it from the content. */
  extension: z.string().max(255),
  toPosixLines: z.boolean(),
  spaceToTab: z.boolean(),
  autoDecompress: z.boolean(),
});

/** The result of validating a whole file. It applies only while the dataset has this extension. */
export const validation = z.object({
  extension: z.string().max(255),
  state: z.enum(['ok', 'invalid', 'unknown']),
  message: z.string().max(255),
});
export type Validation = z.output<typeof validation>;

/** A dataset's content, set by its job's outcome, or at creation for a copy. It is safe when all its files are. */
export const content = z.object({
  state: z.enum(['ok', 'empty', 'error', 'failed_metadata', 'discarded']),
  extension: z.string().max(255),
  /** The dataset's files, primary file first unless it is `linked`. Empty if the job failed before writing output. */
  files: z.array(contentFile).max(1000),
  linked: linkedFile.optional(),
  origin: origin.optional(),
  /** Present if the content has not been fetched. There are then no files, regardless of `state`. */
  deferred: deferral.optional(),
  validation: validation.optional(),
  size: z.number().int().nonnegative(),
  /** A preview of the first lines as plain text, at most 4 KiB. The API layer converts it to HTML. */
  peek: z.string().max(8192),
  blurb: z.string().max(1024),
  info: z.string().max(4096),
  /** Datatype metadata by Galaxy's names: data_lines, columns, column_types, sequences, … */
  metadata: jsonObject,
  /** The original file name, if the content was uploaded. */
  createdFrom: z.string().max(1024).optional(),
});
export type Content = z.output<typeof content>;

/**
 * The peek, blurb and metadata recomputed after a datatype change. They override the content's own values while the
 * dataset still has this extension and this blob.
 */
export const inspected = z.object({
  extension: z.string().max(255),
  blob: z.string().max(128),
  peek: z.string().max(8192),
  blurb: z.string().max(1024),
  metadata: jsonObject,
  validation: validation.optional(),
});
export type Inspected = z.output<typeof inspected>;

/** Returns the `listedFor` index key for datasets that link to files on the given node. */
export function linkedAt(node: string): string {
  return `linked at ${node}`;
}

export function nodesOfLinks(contents: readonly (Pick<Content, 'linked'> | undefined)[]): string[] {
  return contents.flatMap((one) => (one?.linked === undefined ? [] : [linkedAt(one.linked.node)]));
}

export function blobsOfFiles(files: readonly ContentFile[] | undefined): NamedBlob[] {
  return (files ?? []).map(({ blob, size }) => ({ blob, size }));
}

/** A dataset's primary file: either a blob or a linked file that stays on its node. */
export interface MainFile {
  /** Identifies the file's content. The id changes whenever the content may have changed. */
  id: string;
  size: number;
  linked?: LinkedFile;
}

export function mainFile(content: Pick<Content, 'files' | 'linked'> | undefined): MainFile | undefined {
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
