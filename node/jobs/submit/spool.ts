/** Pasted texts until their upload has run: files, so that a large one is never whole in a process twice. */
import { open, readdir, rm } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { makeFolders, syncPath } from '../../../protocol/runtime/folders.js';
import { jobErrors } from '../errors.js';
import type { ExtraFile, FetchItem, UploadSource } from '../job.js';

type FileSource = Exclude<UploadSource, { kind: 'text' }>;

export type FetchFile = Omit<FetchItem, 'source' | 'extra'> & {
  source: FileSource;
  extra?: ExtraFile<FileSource>[];
};

/** Every file that an upload holds on to until it has run. */
export function uploadedPaths(fetch: readonly FetchFile[] = []): string[] {
  return fetch
    .flatMap(({ source, extra = [] }) => [source, ...extra.map((one) => one.source)])
    .flatMap((source) => (source.kind === 'file' ? [source.path] : []));
}

/** Where in a data folder the files of uploads lie: pasted texts, and what `node/data/uploads/uploads.ts` has received. */
const OWN = /\/(jobs\/spool|uploads\/claimed)\/([^/]+)$/;

/**
 * The files of uploads that an earlier start accepted, as they lie in this folder. It may have been moved since; or it is
 * a copy, and the files under the old path are another node's, which would lose them.
 */
export function filesHere(files: readonly FetchFile[], dataFolder: string): FetchFile[] {
  const here = (source: FileSource): FileSource => {
    if (source.kind === 'url') return source;
    const [, place, name] = OWN.exec(source.path) ?? [];
    return place === undefined || name === undefined ? source : { ...source, path: join(dataFolder, place, name) };
  };
  return files.map(({ source, extra, ...file }) => ({
    ...file,
    source: here(source),
    ...(extra ? { extra: extra.map((one) => ({ ...one, source: here(one.source) })) } : {}),
  }));
}

/** Texts written at a time. */
const AT_ONCE = 16;

export class Spool {
  constructor(private readonly folder: string) {}

  /** Removes what no upload refers to: texts of requests that were never accepted. */
  async open(referenced: ReadonlySet<string>): Promise<void> {
    await makeFolders(this.folder, 0o700);
    for (const name of await readdir(this.folder)) {
      const path = join(this.folder, name);
      if (!referenced.has(path)) await rm(path, { force: true });
    }
  }

  /** The items with a file for each of their texts; `written` are those. Errors: `jobs/no-space`, `jobs/spool-failed`; then none of them is left. */
  async filesFor(job: string, items: readonly FetchItem[]): Promise<{ files: FetchFile[]; written: string[] }> {
    const texts = new Map<string, string | Uint8Array>();
    const fileOf = (source: UploadSource, name: string): FileSource => {
      if (source.kind === 'url') return source;
      if (source.kind === 'file') return { kind: 'file', path: resolve(source.path) };
      const path = join(this.folder, `${job}-${name}`);
      texts.set(path, source.text);
      return { kind: 'file', path };
    };
    const files = items.map(({ extra = [], ...item }, index): FetchFile => {
      const more = extra.map((one, place) => ({ ...one, source: fileOf(one.source, `${index}-${place}`) }));
      return { ...item, source: fileOf(item.source, `${index}`), ...(more.length > 0 ? { extra: more } : {}) };
    });
    await this.write([...texts]);
    return { files, written: [...texts.keys()] };
  }

  /** The texts are on the disk when it resolves. A request may bring thousands. */
  private async write(texts: readonly (readonly [path: string, text: string | Uint8Array])[]): Promise<void> {
    try {
      for (let first = 0; first < texts.length; first += AT_ONCE) {
        const batch = texts.slice(first, first + AT_ONCE).map(([path, text]) => writeSynced(path, text));
        const failed = (await Promise.allSettled(batch)).find((one) => one.status === 'rejected');
        if (failed !== undefined) throw failed.reason;
      }
      if (texts.length > 0) await syncPath(this.folder);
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
