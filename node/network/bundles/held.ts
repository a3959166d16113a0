/**
 * Stores the records of the bundles that this node has published or installed. Peers are served the same files that
 * tools read, so a genome is stored once and is not subject to blob deletion. Only the chunk hashes are stored in
 * addition.
 * States: installing → ready → removing → (no record). A published bundle starts as `ready`.
 */
import { open, rm, stat } from 'node:fs/promises';
import { join, relative, resolve } from 'node:path';
import { z } from 'zod';
import type { BlobId, BlobManifest, BlobReadHandle } from '../../../protocol/blobs/blob.js';
import { blobErrors } from '../../../protocol/blobs/errors.js';
import { computeBlobId, parseManifest } from '../../../protocol/blobs/manifest.js';
import { hashBlobContent } from '../../../protocol/blobs/recover.js';
import type { ServableExternalBlobs } from '../../../protocol/blobs/serve.js';
import { makeFolder, writeDurably } from '../../../protocol/runtime/data-folder.js';
import type { LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { type KeyValueStore, parseStoredJson } from '../../../protocol/runtime/store/store.js';
import { KeyedMutex } from '../../../protocol/runtime/waiting/keyed-mutex.js';
import { signedToolOrDataBundleSchema, toolOrDataBundleSummarySchema } from '../../../protocol/trust/bundle.js';
import { TOOL_AND_DATA_BUNDLES_PER_NODE_MAX } from '../../../protocol/wire/limits.js';
import { NODE_DATABASE_NAMESPACES } from '../../namespaces.js';
import { isOutsideFolder } from '../../toolbox/wrapper/sources.js';
import { toolOrDataBundleErrors } from './errors.js';

/** The store namespaces of a set of bundles, and the folder of their manifests within the data folder. */
interface BundleStorePlace {
  records: string;
  hashes: string;
  manifestsFolder: string;
}

const USUAL_PLACE: BundleStorePlace = {
  records: NODE_DATABASE_NAMESPACES.bundles,
  hashes: NODE_DATABASE_NAMESPACES.bundleHashes,
  manifestsFolder: 'bundles',
};

/**
 * One file of a bundle. Paths inside the data folder are relative, so that the folder can be moved or restored
 * elsewhere.
 */
const heldFile = z.object({ blob: z.string(), size: z.number(), path: z.string(), mtimeMs: z.number() });
type HeldFile = z.output<typeof heldFile>;

/** The data table lines of one key, as written in their `.loc` file. */
const tableLines = z.object({ table: z.string(), lines: z.array(z.array(z.string())) });
export type DataTableLines = z.output<typeof tableLines>;

const localBundleSchema = toolOrDataBundleSummarySchema.extend({
  state: z.enum(['installing', 'ready', 'removing']),
  /** The bundle's signatures, with the publisher's first. */
  signatures: z.array(
    z.object({ institution: z.string(), publisher: z.string(), signed: signedToolOrDataBundleSchema }),
  ),
  /**
   * Where the bundle is installed. Absent for a bundle that this node published, whose files belong to the
   * administrator.
   */
  installed: z
    .object({
      folder: z.string(),
      data: tableLines.optional(),
      /** The institution whose subscription budget the bundle counts against. */
      subscription: z.string().optional(),
    })
    .optional(),
  /** For a bundle that is rebuilt on demand: a digest of the paths, sizes and times of its files. */
  sourceStamp: z.string().optional(),
  files: z.array(heldFile),
});
export type StoredToolOrDataBundle = z.output<typeof localBundleSchema>;

export interface BundleFileWithChunkHashes extends HeldFile {
  /** The blob's own manifest: its size and chunk hashes. */
  hashes: Uint8Array;
}

export async function hashFileInPlace(
  path: string,
  signal: AbortSignal,
  onBytes = (_bytes: number) => {},
): Promise<BundleFileWithChunkHashes> {
  const file = await open(path, 'r');
  try {
    const { mtimeMs, size: expected } = await file.stat();
    const read = async (...range: Parameters<BlobReadHandle['read']>) => {
      const result = await file.read(...range);
      onBytes(result.bytesRead);
      return result;
    };
    const { size, manifest } = await hashBlobContent({ read }, expected, signal);
    return { blob: computeBlobId(manifest), size, path, mtimeMs, hashes: manifest };
  } finally {
    await file.close();
  }
}

export class ToolAndDataBundleStore implements ServableExternalBlobs, LifecycleService {
  private readonly bundles = new Map<string, StoredToolOrDataBundle>();
  private readonly copies = new Map<BlobId, Map<HeldFile, string>>();
  /** Bundle files that were modified or removed, each with the modification time seen at the check. */
  private readonly changed = new WeakMap<HeldFile, number | undefined>();
  private readonly checks = new KeyedMutex();
  private readonly stopping = new AbortController();
  private readonly place: BundleStorePlace;

  constructor(
    private readonly deps: { store: Pick<KeyValueStore, 'get' | 'iterate' | 'commit'>; log: Logger },
    private readonly options: { dataFolder: string; place?: BundleStorePlace },
  ) {
    this.place = options.place ?? USUAL_PLACE;
  }

  async start(): Promise<void> {
    for await (const [, value] of this.deps.store.iterate(this.place.records)) {
      this.index(localBundleSchema.parse(parseStoredJson(value)));
    }
  }

  async stop(): Promise<void> {
    this.stopping.abort(new Error('the node is stopping'));
  }

  all(): StoredToolOrDataBundle[] {
    return [...this.bundles.values()];
  }

  get(id: string): StoredToolOrDataBundle | undefined {
    return this.bundles.get(id);
  }

  /** Returns the bundles that peers may fetch: those that were intact at the last check or transfer. */
  servable(): StoredToolOrDataBundle[] {
    return this.all().filter(({ state, files }) => state === 'ready' && !files.some((file) => this.changed.has(file)));
  }

  /**
   * Stores a bundle's record and manifest.
   * @throws `bundle/too-many`
   */
  async add(
    bundle: Omit<StoredToolOrDataBundle, 'files'>,
    manifest: string,
    content: readonly BundleFileWithChunkHashes[],
  ): Promise<StoredToolOrDataBundle> {
    const { id } = bundle;
    const { dataFolder } = this.options;
    if (!this.bundles.has(id) && this.bundles.size >= TOOL_AND_DATA_BUNDLES_PER_NODE_MAX)
      throw toolOrDataBundleErrors('too-many', { max: TOOL_AND_DATA_BUNDLES_PER_NODE_MAX });
    makeFolder(join(dataFolder, this.place.manifestsFolder));
    writeDurably(join(dataFolder, this.place.manifestsFolder), `${id}.json`, manifest);
    const hashed = [await hashFileInPlace(this.manifestPath(id), this.stopping.signal), ...content];
    const files = hashed.map(({ hashes: _, ...file }) =>
      isOutsideFolder(dataFolder, file.path) ? file : { ...file, path: relative(dataFolder, file.path) },
    );
    const record = { ...bundle, files };
    await this.deps.store.commit([
      ...hashed.map(({ blob, hashes }) => ({
        ns: this.place.hashes,
        key: `${id}/${blob}`,
        value: hashes,
      })),
      { ns: this.place.records, key: id, value: JSON.stringify(record) },
    ]);
    this.index(record);
    return record;
  }

  async update(record: StoredToolOrDataBundle): Promise<void> {
    await this.deps.store.commit([{ ns: this.place.records, key: record.id, value: JSON.stringify(record) }]);
    this.index(record);
  }

  async delete({ id, files }: StoredToolOrDataBundle): Promise<void> {
    await this.deps.store.commit([
      ...files.map(({ blob }) => ({
        ns: this.place.hashes,
        key: `${id}/${blob}`,
        delete: true as const,
      })),
      { ns: this.place.records, key: id, delete: true },
    ]);
    this.unindex(id);
    await rm(this.manifestPath(id), { force: true });
  }

  /**
   * Describes the first missing or modified file of the bundle, if any. A file is rehashed only if its mtime has
   * changed.
   */
  problemOf(bundle: StoredToolOrDataBundle): Promise<string | undefined> {
    return this.checks.take(bundle.id, async () => {
      let problem: string | undefined;
      for (const file of bundle.files) {
        if (!(await this.isIntact(file))) problem ??= `its file ${file.path} was changed or removed`;
      }
      return problem;
    });
  }

  /** Returns the path of an installed data bundle's file with this content, which another bundle may hard-link. */
  async installedCopy(blob: BlobId): Promise<string | undefined> {
    for (const [file, id] of this.copies.get(blob) ?? []) {
      if (this.bundles.get(id)?.installed?.data && (await this.isIntact(file))) return this.pathOf(file);
    }
    return undefined;
  }

  /** Returns the ids of the ready bundles that contain a blob. */
  listBundlesWith(blob: BlobId): string[] {
    return [...(this.copies.get(blob)?.values() ?? [])];
  }

  has(blob: BlobId): boolean {
    return [...(this.copies.get(blob)?.keys() ?? [])].some((file) => !this.changed.has(file));
  }

  path(blob: BlobId): string {
    return this.pathOf(this.copyOf(blob).file);
  }

  async manifest(blob: BlobId): Promise<BlobManifest> {
    const hashes = await this.deps.store.get(this.place.hashes, `${this.copyOf(blob).id}/${blob}`);
    if (hashes === undefined) throw blobErrors('not-found', { blob });
    return parseManifest(hashes, blob);
  }

  /** Stops serving a corrupt bundle file. The file is not moved, because it may belong to the administrator. */
  async quarantine(blob: BlobId, reason: string): Promise<void> {
    if (!this.has(blob)) return;
    const { file, id } = this.copyOf(blob);
    this.changed.set(file, undefined);
    this.deps.log.error({ bundle: id, file: file.path, reason }, 'a bundle file has changed and is no longer served');
  }

  private async isIntact(file: HeldFile): Promise<boolean> {
    const { signal } = this.stopping;
    const path = this.pathOf(file);
    const found = await stat(path).catch(() => undefined);
    if (found?.isFile() && found.size === file.size && this.changed.get(file) !== found.mtimeMs) {
      if (found.mtimeMs === file.mtimeMs && !this.changed.has(file)) return true;
      const hashed = await hashFileInPlace(path, signal).catch(() => signal.throwIfAborted());
      if (hashed?.blob === file.blob) {
        file.mtimeMs = hashed.mtimeMs;
        this.changed.delete(file);
        return true;
      }
    }
    this.changed.set(file, found?.mtimeMs);
    return false;
  }

  private copyOf(blob: BlobId): { file: HeldFile; id: string } {
    for (const [file, id] of this.copies.get(blob) ?? []) if (!this.changed.has(file)) return { file, id };
    throw blobErrors('not-found', { blob });
  }

  private pathOf(file: HeldFile): string {
    return resolve(this.options.dataFolder, file.path);
  }

  private manifestPath(id: string): string {
    return join(this.options.dataFolder, this.place.manifestsFolder, `${id}.json`);
  }

  private index(bundle: StoredToolOrDataBundle): void {
    this.unindex(bundle.id);
    this.bundles.set(bundle.id, bundle);
    if (bundle.state !== 'ready') return;
    for (const file of bundle.files) {
      this.copies.set(file.blob, (this.copies.get(file.blob) ?? new Map<HeldFile, string>()).set(file, bundle.id));
    }
  }

  private unindex(id: string): void {
    for (const file of this.bundles.get(id)?.files ?? []) {
      const copies = this.copies.get(file.blob);
      if (copies?.delete(file) && copies.size === 0) this.copies.delete(file.blob);
    }
    this.bundles.delete(id);
  }
}
