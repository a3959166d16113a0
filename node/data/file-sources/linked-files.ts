/**
 * Reads linked files, which stay in a folder file source of this node instead of being copied. Each access checks that
 * the file is unchanged. If the administrator removes a file source, its links break.
 */
import type { Stats } from 'node:fs';
import { join } from 'node:path';
import type { LinkedFile } from '../../../protocol/account/entries.js';
import { type DomainError, isDomainError } from '../../../protocol/runtime/errors.js';
import { fileSourceErrors } from '../../remote/errors.js';
import {
  type FileSource,
  type FileSourceLocation,
  type FolderFileSource,
  type OfferedFileSource,
  parseFileSourceUri,
} from './file-sources.js';
import { openFileInFolderSource, readFileChunks } from './source-folder.js';

/** A file's size and modification time, used to detect changes. */
export type FileSizeAndMtime = Pick<LinkedFile, 'size' | 'changedAt'>;

export interface LinkedDatasetFileReaderOptions {
  /** PeerId of this node. */
  node: string;
  sources: readonly FileSource[];
}

export function getSizeAndMtime({ size, mtimeMs }: Stats): FileSizeAndMtime {
  return { size, changedAt: Math.max(0, Math.floor(mtimeMs)) };
}

export function isSameSizeAndMtime(a: FileSizeAndMtime, b: FileSizeAndMtime): boolean {
  return a.size === b.size && a.changedAt === b.changedAt;
}

/**
 * Parses a file source URI and checks that the source is a folder, whose files can be linked.
 * @throws `file-sources/unknown`, `file-sources/bad-path`, `file-sources/not-linked`
 */
export function parseLinkableUri(
  sources: readonly OfferedFileSource[],
  uri: string,
): FileSourceLocation<FolderFileSource> {
  const { source, path } = parseFileSourceUri(sources, uri);
  if (!('folder' in source)) {
    const place = 'bucket' in source ? 'in an S3 bucket' : 'on another server';
    throw fileSourceErrors('not-linked', { uri, reason: `it is ${place}, not in a folder on this node` });
  }
  if (source.isPersonal) {
    throw fileSourceErrors('not-linked', { uri, reason: 'it is in a personal folder, which only you can read' });
  }
  return { source, path };
}

/** Returns the expected local path of a linked file, or undefined if its file source is no longer configured. */
export function getLinkedFilePath(sources: readonly FileSource[], uri: string): string | undefined {
  try {
    const { source, path } = parseLinkableUri(sources, uri);
    return join(source.folder, path);
  } catch (error) {
    if (isDomainError(error)) return undefined;
    throw error;
  }
}

export class LinkedDatasetFileReader {
  constructor(private readonly options: LinkedDatasetFileReaderOptions) {}

  isHere({ node }: Pick<LinkedFile, 'node'>): boolean {
    return node === this.options.node;
  }

  /**
   * Returns the real path of a linked file. `name` is the dataset's name, for error messages.
   * @throws `file-sources/linked-elsewhere`, `file-sources/linked-changed`
   */
  async path(linked: LinkedFile, name: string): Promise<string> {
    const { file, real } = await this.open(linked, name);
    await file.close();
    return real;
  }

  /**
   * Streams bytes `start` to `end` (exclusive) of a linked file.
   * @throws `file-sources/changed`, and the errors of `path`
   */
  async *read(
    linked: LinkedFile,
    name: string,
    range: { start: number; end: number } = { start: 0, end: linked.size },
  ): AsyncGenerator<Buffer> {
    const { file, stat } = await this.open(linked, name);
    try {
      for await (const { bytes } of readFileChunks(file, linked.uri, range, stat)) yield bytes;
    } finally {
      await file.close();
    }
  }

  private async open(linked: LinkedFile, name: string) {
    const { uri, nodeName } = linked;
    if (!this.isHere(linked)) throw fileSourceErrors('linked-elsewhere', { name, node: nodeName });
    const changed = (reason: string, cause?: unknown) =>
      fileSourceErrors('linked-changed', { name, uri, reason }, { cause });
    const find = async () => openFileInFolderSource(parseLinkableUri(this.options.sources, uri));
    const opened = await find().catch((error: unknown) => {
      throw isDomainError(error) ? changed(reasonOf(error, uri), error) : error;
    });
    if (isSameSizeAndMtime(getSizeAndMtime(opened.stat), linked)) return opened;
    await opened.file.close();
    throw changed(
      `it now has ${opened.stat.size} bytes (modified ${opened.stat.mtime.toISOString()}), but had ${linked.size} bytes (modified ${new Date(linked.changedAt).toISOString()}) when it was linked`,
    );
  }
}

/** Describes a file source error as a clause that can follow a colon. */
function reasonOf({ code, data }: DomainError, uri: string): string {
  if (code === 'file-sources/unknown') return `this node no longer has the file source "${data.id}"`;
  return code === 'file-sources/not-there' ? `there is no file ${uri}` : String(data.reason);
}
