/**
 * Reads linked files, which stay in a folder file source of this node instead of being copied. Each access checks that
 * the file is unchanged. If the administrator removes a file source, its links break.
 */
import type { Stats } from 'node:fs';
import { join } from 'node:path';
import type { LinkedFile } from '../../../protocol/account/entries.js';
import { type DomainError, isDomainError } from '../../../protocol/runtime/errors.js';
import { sourceErrors } from '../../remote/errors.js';
import { type FileSource, type FolderSource, type SourcePlace, sourcePlace } from './file-sources.js';
import { bytesOf, openInFolder } from './source-folder.js';

/** A file's size and modification time, used to detect changes. */
export type Stamp = Pick<LinkedFile, 'size' | 'changedAt'>;

export interface LinkedFilesOptions {
  /** PeerId of this node. */
  node: string;
  sources: readonly FileSource[];
}

export function stampOf({ size, mtimeMs }: Stats): Stamp {
  return { size, changedAt: Math.max(0, Math.floor(mtimeMs)) };
}

export function isSameStamp(a: Stamp, b: Stamp): boolean {
  return a.size === b.size && a.changedAt === b.changedAt;
}

/**
 * Parses a file source URI and checks that the source is a folder, whose files can be linked.
 * @throws `file-sources/unknown`, `file-sources/bad-path`, `file-sources/not-linked`
 */
export function linkablePlace(sources: readonly FileSource[], uri: string): SourcePlace<FolderSource> {
  const { source, path } = sourcePlace(sources, uri);
  if (!('folder' in source)) {
    throw sourceErrors('not-linked', { uri, reason: 'it is in an S3 bucket, not in a folder on this node' });
  }
  return { source, path };
}

/** Returns the expected local path of a linked file, or undefined if its file source is no longer configured. */
export function linkedPath(sources: readonly FileSource[], uri: string): string | undefined {
  try {
    const { source, path } = linkablePlace(sources, uri);
    return join(source.folder, path);
  } catch (error) {
    if (isDomainError(error)) return undefined;
    throw error;
  }
}

export class LinkedFiles {
  constructor(private readonly options: LinkedFilesOptions) {}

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
   * @throws The same errors as `path`
   */
  async *read(
    linked: LinkedFile,
    name: string,
    range: { start: number; end: number } = { start: 0, end: linked.size },
  ): AsyncGenerator<Buffer> {
    const { file } = await this.open(linked, name);
    try {
      for await (const { bytes } of bytesOf(file, linked.uri, range)) yield bytes;
    } finally {
      await file.close();
    }
  }

  private async open(linked: LinkedFile, name: string) {
    const { uri, nodeName } = linked;
    if (!this.isHere(linked)) throw sourceErrors('linked-elsewhere', { name, node: nodeName });
    const changed = (reason: string, cause?: unknown) =>
      sourceErrors('linked-changed', { name, uri, reason }, { cause });
    const find = async () => openInFolder(linkablePlace(this.options.sources, uri));
    const opened = await find().catch((error: unknown) => {
      throw isDomainError(error) ? changed(reasonOf(error, uri), error) : error;
    });
    if (isSameStamp(stampOf(opened.stat), linked)) return opened;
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
