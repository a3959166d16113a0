/**
 * Remembers which blob each of the old server's files became, so that no file is read twice. The keys are
 * `SERVER/d/ROW` for a dataset, `SERVER/d/ROW/HASH` for its extra files, and `SERVER/m/ROW` for an index. They hold no
 * names, because deleted keys can outlive an erasure in the store's own files.
 */
import { createHash } from 'node:crypto';
import { z } from 'zod';
import type { SmallFileIo } from '../../../protocol/blobs/small-files.js';
import { keyRangeUnder } from '../../../protocol/log/namespaces.js';
import { deleteRows } from '../../../protocol/runtime/store/delete-rows.js';
import { type KeyValueStore, parseStoredJson } from '../../../protocol/runtime/store/store.js';
import { NODE_DATABASE_NAMESPACES } from '../../namespaces.js';

const NAMESPACE = NODE_DATABASE_NAMESPACES.importedFiles;

const cachedFileSchema = z.object({
  /** The file's blob, then that of its dataset. An erasure deletes the row if one is gone (node/app/erasure.ts). */
  blobs: z.tuple([z.string()], z.string()),
  size: z.number(),
  version: z.string(),
  /** The row's UUID, since a database that was restored from a backup gives the same id to another row. */
  uuid: z.string(),
  /** The relative path of an extra file. */
  path: z.string().optional(),
  /** Set on a dataset's own row if it has had extra files. */
  hasExtraFiles: z.literal(true).optional(),
  /** The content's checksums by algorithm, as far as Galaxy has some to compare them with. */
  digests: z.record(z.string(), z.string()).optional(),
});
export type CachedFile = z.output<typeof cachedFileSchema>;

export class ImportedFileCache {
  /** Rows that are not committed yet. */
  private readonly pending = new Map<string, CachedFile>();

  constructor(
    private readonly deps: {
      store: Pick<KeyValueStore, 'get' | 'getSync' | 'iterate' | 'commit'>;
      files: Pick<SmallFileIo, 'either'>;
    },
    private readonly server: string,
  ) {}

  get pendingCount(): number {
    return this.pending.size;
  }

  getDatasetKey(row: number, extraFile?: string): string {
    const key = `${this.server}/d/${row}`;
    return extraFile === undefined ? key : `${key}/${createHash('sha256').update(extraFile).digest('base64url')}`;
  }

  getIndexKey(row: number): string {
    return `${this.server}/m/${row}`;
  }

  async get(key: string): Promise<CachedFile | undefined> {
    const { store, files } = this.deps;
    const inThread = () => store.get(NAMESPACE, key);
    // The asynchronous `get` waits if the store is being reopened.
    const read = () => files.either(() => store.getSync(NAMESPACE, key), inThread).catch(inThread);
    return this.pending.get(key) ?? parseRow(await read());
  }

  /** Lists the paths of the extra files, in committed rows, that came with this content of a dataset. */
  async listExtraFiles(row: number, primaryBlob: string): Promise<string[]> {
    const paths: string[] = [];
    for await (const [, value] of this.deps.store.iterate(NAMESPACE, keyRangeUnder(this.getDatasetKey(row)))) {
      const file = parseRow(value);
      if (file?.path !== undefined && file.blobs[1] === primaryBlob) paths.push(file.path);
    }
    return paths;
  }

  set(key: string, file: CachedFile): void {
    this.pending.set(key, file);
  }

  async commit(): Promise<void> {
    const rows = [...this.pending];
    if (rows.length === 0) return;
    await this.deps.store.commit(rows.map(([key, file]) => ({ ns: NAMESPACE, key, value: JSON.stringify(file) })));
    for (const [key, file] of rows) if (this.pending.get(key) === file) this.pending.delete(key);
  }
}

/** Deletes a server's cache, once its import is finished. Repeat it after a crash. */
export function forgetImportedFiles(store: Pick<KeyValueStore, 'iterate' | 'commit'>, server: string): Promise<void> {
  return deleteRows(store, NAMESPACE, keyRangeUnder(server));
}

function parseRow(value: Uint8Array | undefined): CachedFile | undefined {
  return value && cachedFileSchema.safeParse(parseStoredJson(value)).data;
}
