/** Stores pasted text in files until its upload runs, so that a large text is not held in memory twice. */
import { open, readdir, rm } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { createFoldersDurably, fsyncPath } from '../../../protocol/runtime/folders.js';
import { jobErrors } from '../errors.js';
import type { FileSource, SpooledUploadItem, UploadJobItem, UploadSource } from '../job.js';
import { mapUploadSources } from './transfer-plan.js';

/** Returns the paths of all local source files of an upload. */
export function listUploadSourcePaths(fetch: readonly SpooledUploadItem[] = []): string[] {
  return fetch
    .flatMap(({ source, extra = [] }) => [source, ...extra.map((one) => one.source)])
    .flatMap((source) => (source.kind === 'file' ? [source.path] : []));
}

/** Matches upload files in a data folder: pasted text, received files, and those that a transfer has brought along. */
const OWN = /\/(jobs\/spool|jobs\/transfers\/[^/]+|uploads\/claimed)\/([^/]+)$/;

/**
 * Rebases the paths of recovered uploads onto the current data folder. The folder may have been moved, or be a copy
 * whose original files still belong to another node.
 */
export function rebaseUploadPaths(files: readonly SpooledUploadItem[], dataFolder: string): SpooledUploadItem[] {
  return mapUploadSources(files, (source) => {
    if (source.kind === 'url') return source;
    const [, place, name] = OWN.exec(source.path) ?? [];
    return place === undefined || name === undefined ? source : { ...source, path: join(dataFolder, place, name) };
  });
}

/** Number of pasted texts that are written concurrently. */
const CONCURRENCY = 16;

export class PastedTextSpool {
  constructor(private readonly folder: string) {}

  /** Creates the spool folder and removes unreferenced files, left by requests that were never accepted. */
  async open(referenced: ReadonlySet<string>): Promise<void> {
    await createFoldersDurably(this.folder, 0o700);
    for (const name of await readdir(this.folder)) {
      const path = join(this.folder, name);
      if (!referenced.has(path)) await rm(path, { force: true });
    }
  }

  /**
   * Writes the items' pasted texts to files, which are listed in `written`. Leaves no file behind on failure.
   * @throws `jobs/no-space`, `jobs/spool-failed`
   */
  async filesFor(
    job: string,
    items: readonly UploadJobItem[],
  ): Promise<{ files: SpooledUploadItem[]; written: string[] }> {
    const texts = new Map<string, string | Uint8Array>();
    const fileOf = (source: UploadSource, name: string): FileSource => {
      if (source.kind === 'url') return source;
      if (source.kind === 'file') return { ...source, path: resolve(source.path) };
      const path = join(this.folder, `${job}-${name}`);
      texts.set(path, source.text);
      return { kind: 'file', path };
    };
    const files = items.map(({ extra = [], ...item }, index): SpooledUploadItem => {
      const more = extra.map((one, place) => ({ ...one, source: fileOf(one.source, `${index}-${place}`) }));
      return { ...item, source: fileOf(item.source, `${index}`), ...(more.length > 0 ? { extra: more } : {}) };
    });
    await this.write([...texts]);
    return { files, written: [...texts.keys()] };
  }

  /** Writes and fsyncs the texts in batches, since a request may contain thousands. */
  private async write(texts: readonly (readonly [path: string, text: string | Uint8Array])[]): Promise<void> {
    try {
      for (let first = 0; first < texts.length; first += CONCURRENCY) {
        const batch = texts.slice(first, first + CONCURRENCY).map(([path, text]) => writeSynced(path, text));
        const failed = (await Promise.allSettled(batch)).find((one) => one.status === 'rejected');
        if (failed !== undefined) throw failed.reason;
      }
      if (texts.length > 0) await fsyncPath(this.folder);
    } catch (error) {
      for (const [path] of texts) await rm(path, { force: true });
      if ((error as NodeJS.ErrnoException).code === 'ENOSPC') throw jobErrors('no-space', {}, { cause: error });
      throw jobErrors('spool-failed', { reason: (error as Error).message }, { cause: error });
    }
  }
}

async function writeSynced(path: string, text: string | Uint8Array): Promise<void> {
  const file = await open(path, 'wx', 0o600);
  try {
    await file.writeFile(text);
    await file.sync();
  } finally {
    await file.close();
  }
}
