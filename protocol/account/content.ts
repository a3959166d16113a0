/** What a dataset holds, as entries say it. */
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
 * A main file that was not copied: it lies in a folder that the administrator of one node names. It is no blob, so nobody
 * keeps a copy of it; its bytes are those of this place, size and time.
 */
export const linkedFile = z.object({
  /** PeerId of the node that has it, and what people call that. */
  node: z.string().max(128),
  nodeName: z.string().max(255),
  /** `gxfiles://FOLDER/path`, as that node names its folders. */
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

/** As Galaxy writes them. */
export const HASH_NAMES = { md5: 'MD5', sha1: 'SHA-1', sha256: 'SHA-256', sha512: 'SHA-512' } as const;

/** What is known of an upload besides its bytes: where these came from, and what they were compared with. */
export const origin = z.object({
  uri: z.string().max(1024).optional(),
  hashes: z.array(fileHash).max(10).optional(),
});

/** How the bytes behind `origin` are to be taken in, once somebody needs them. */
export const deferral = z.object({
  /** `auto`: the bytes will say it. */
  extension: z.string().max(255),
  toPosixLines: z.boolean(),
  spaceToTab: z.boolean(),
  autoDecompress: z.boolean(),
});

/** The result of checking a whole file. It holds as long as the dataset has this extension. */
export const validation = z.object({
  extension: z.string().max(255),
  state: z.enum(['ok', 'invalid', 'unknown']),
  message: z.string().max(255),
});
export type Validation = z.output<typeof validation>;

/** Decided by a job's outcome, or fixed at creation for a copy. Safe when all its files are. */
export const content = z.object({
  state: z.enum(['ok', 'empty', 'error', 'failed_metadata', 'discarded']),
  extension: z.string().max(255),
  /** The primary file first. Empty when the job failed before it wrote anything; without it when that is `linked`. */
  files: z.array(contentFile).max(1000),
  linked: linkedFile.optional(),
  origin: origin.optional(),
  /** Nothing was fetched: there are no files, whatever the state says to those who do not know this. */
  deferred: deferral.optional(),
  validation: validation.optional(),
  size: z.number().int().nonnegative(),
  /** The first lines as plain text, at most 4 KiB; the door makes HTML of it. */
  peek: z.string().max(8192),
  blurb: z.string().max(1024),
  info: z.string().max(4096),
  /** Datatype metadata by Galaxy's names: data_lines, columns, column_types, sequences, … */
  metadata: jsonObject,
  /** The original name, when the content was an upload. */
  createdFrom: z.string().max(1024).optional(),
});
export type Content = z.output<typeof content>;

/**
 * What looking at a dataset's bytes again gave, by a node, when its datatype was changed. It stands for the same parts of
 * the content as long as both are as they were then: the dataset of this extension, the bytes this blob.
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

/** In `listedFor`: whose datasets are links to files of a node. */
export function linkedAt(node: string): string {
  return `linked at ${node}`;
}

export function nodesOfLinks(contents: readonly (Pick<Content, 'linked'> | undefined)[]): string[] {
  return contents.flatMap((one) => (one?.linked === undefined ? [] : [linkedAt(one.linked.node)]));
}

export function blobsOfFiles(files: readonly ContentFile[] | undefined): NamedBlob[] {
  return (files ?? []).map(({ blob, size }) => ({ blob, size }));
}

/** The file that a dataset is: a blob, or one that stays at its node. */
export interface MainFile {
  /** Names its bytes: that of another content is another as soon as they may differ. */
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
