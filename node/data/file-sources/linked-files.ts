/**
 * Files that datasets are links to: they lie in a folder source of this node and were not copied. Each use looks again
 * whether the file is the one that was linked; where an administrator has taken a source away, its links lead nowhere.
 */
import type { Stats } from 'node:fs';
import { join } from 'node:path';
import type { LinkedFile } from '../../../protocol/account/entries.js';
import { type DomainError, isDomainError } from '../../../protocol/runtime/errors.js';
import { sourceErrors } from '../../remote/errors.js';
import { type FileSource, type FolderSource, type SourcePlace, sourcePlace } from './file-sources.js';
import { bytesOf, openInFolder } from './source-folder.js';

/** What tells one state of a file from another. */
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

/** A place whose files can be linked. Errors: `file-sources/unknown`, `file-sources/bad-path`, `file-sources/not-linked`. */
export function linkablePlace(sources: readonly FileSource[], uri: string): SourcePlace<FolderSource> {
  const { source, path } = sourcePlace(sources, uri);
  if (!('folder' in source)) {
    throw sourceErrors('not-linked', { uri, reason: 'it is in a store, and no file of this machine' });
  }
  return { source, path };
}

/** Where such a file is expected on this machine; undefined when its source is not here any more. */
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

  /** Its real path on this machine. `name`: of the dataset. Errors: `file-sources/linked-elsewhere`, `file-sources/linked-changed`. */
  async path(linked: LinkedFile, name: string): Promise<string> {
    const { file, real } = await this.open(linked, name);
    await file.close();
    return real;
  }

  /** From `start` up to and without `end`. Errors: as `path`. */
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
      `it has ${opened.stat.size} bytes of ${opened.stat.mtime.toISOString()} now, not ${linked.size} of ${new Date(linked.changedAt).toISOString()}`,
    );
  }
}

/** In words that go on after a colon. */
function reasonOf({ code, data }: DomainError, uri: string): string {
  if (code === 'file-sources/unknown') return `this node has no file source "${data.id}" any more`;
  return code === 'file-sources/not-there' ? `there is no file ${uri}` : String(data.reason);
}
