/**
 * Fetches the files of one bundle by the blob protocol into a staging folder on the disk where they will stay. Verified
 * chunks survive a failure or a restart, and a later download of the same bundle fetches only the rest.
 */
import { existsSync } from 'node:fs';
import { chmod, copyFile, link, mkdir, readFile, rename, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { BlobId, BlobRef, PartialBlob } from '../../../protocol/blobs/blob.js';
import { systemDisk, writeReadOnlyFile } from '../../../protocol/blobs/disk.js';
import { type BlobFetchDeps, BlobFetcher, type BlobSourcePeer } from '../../../protocol/blobs/fetch.js';
import { fetchBlobsConcurrently } from '../../../protocol/blobs/fetch-many.js';
import { manifestToBytes, verifyManifest } from '../../../protocol/blobs/manifest.js';
import { countReceivedBytes, PartialBlobFile, readSavedChunkBitmap } from '../../../protocol/blobs/partial.js';
import { DiskSpaceTracker } from '../../../protocol/blobs/space.js';
import { createFoldersDurably, fsyncPath } from '../../../protocol/runtime/folders.js';
import { formatBytes } from '../../../protocol/runtime/text/amounts.js';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import type { ToolOrDataBundleSummary } from '../../../protocol/trust/bundle.js';
import { toolOrDataBundleErrors } from './errors.js';
import type { BundleFileWithChunkHashes, ToolAndDataBundleStore } from './held.js';
import { listAncestorFolders, type ToolOrDataBundleManifest } from './manifest.js';

const CONCURRENT_WRITES_MAX = 8;

export interface ToolOrDataBundleDownloadDeps extends Omit<BlobFetchDeps, 'blobs'> {
  held: Pick<ToolAndDataBundleStore, 'installedCopy' | 'manifest'>;
}

export interface ToolOrDataBundleDownloadOptions {
  bundle: ToolOrDataBundleSummary;
  sources: readonly BlobSourcePeer[];
  folder: string;
  minFreeBytes: number;
  signal: AbortSignal;
}

export class ToolOrDataBundleDownload {
  private readonly space: DiskSpaceTracker;
  private readonly writes = new Semaphore(CONCURRENT_WRITES_MAX);

  constructor(
    private readonly deps: ToolOrDataBundleDownloadDeps,
    private readonly options: ToolOrDataBundleDownloadOptions,
  ) {
    this.space = new DiskSpaceTracker(
      { freeBytes: () => systemDisk.freeBytes(options.folder), storedBytes: () => 0 },
      { minFreeBytes: options.minFreeBytes, capacityBytes: null },
    );
  }

  async manifest(): Promise<string> {
    const { bundle, folder } = this.options;
    await createFoldersDurably(folder);
    await this.fetch([{ blob: bundle.id, size: bundle.manifestBytes }], () => {});
    return readFile(this.pathOf(bundle.id), 'utf8');
  }

  /** Builds the bundle's tree in the new folder `root`, fsynced. The returned paths are relative to it. */
  async files(
    { kind, files }: ToolOrDataBundleManifest,
    root: string,
    onBytes: (bytes: number) => void,
  ): Promise<BundleFileWithChunkHashes[]> {
    const distinct = [...new Map(files.map((file) => [file.blob, file])).values()];
    if (kind === 'data') for (const { blob } of distinct) await this.shareInstalled(blob);
    await this.fetch(distinct, onBytes);
    const folders = [root, ...[...listAncestorFolders(files)].map((folder) => join(root, folder))];
    for (const folder of folders) await mkdir(folder, { recursive: true });
    const placed: BundleFileWithChunkHashes[] = [];
    for (const { blob, size, path, isExecutable } of files) {
      this.options.signal.throwIfAborted();
      const target = join(root, path);
      if ((await stat(this.pathOf(blob))).size !== size) {
        throw toolOrDataBundleErrors('invalid', {
          name: this.options.bundle.name,
          reason: `its manifest has the wrong size for ${path}`,
        });
      }
      // Code is copied instead of hard-linked, so that editing one script does not change identical ones.
      await (kind === 'data' ? link : copyFile)(this.pathOf(blob), target);
      if (isExecutable) await chmod(target, 0o555);
      await fsyncPath(target);
      const hashes = await readFile(this.pathOf(blob, '.hashes'));
      placed.push({ blob, size, path, hashes, mtimeMs: (await stat(target)).mtimeMs });
    }
    for (const folder of folders) await fsyncPath(folder);
    return placed;
  }

  /**
   * Hard-links a blob from an installed bundle instead of fetching it. Indexes of one genome usually share a FASTA
   * file.
   */
  private async shareInstalled(blob: BlobId): Promise<void> {
    const { held } = this.deps;
    const copy = await held.installedCopy(blob);
    if (copy === undefined || existsSync(this.pathOf(blob))) return;
    await this.saveHashes(blob, manifestToBytes(await held.manifest(blob)));
    await link(copy, this.pathOf(blob));
  }

  private async fetch(blobs: readonly BlobRef[], onBytes: (bytes: number) => void): Promise<void> {
    const { sources, signal } = this.options;
    const missing: BlobRef[] = [];
    for (const ref of blobs) {
      if (existsSync(this.pathOf(ref.blob))) onBytes(ref.size);
      else missing.push(ref);
    }
    await this.assertSpace(missing);
    const partial = (id: BlobId, hashes: Uint8Array) => this.openPartial(id, hashes, onBytes);
    const fetcher = new BlobFetcher({ ...this.deps, blobs: { size: () => undefined, partial } });
    await fetchBlobsConcurrently(missing, signal, ({ blob, size }, stop) =>
      fetcher.fetch({ id: blob, size, sources }, stop),
    ).finally(() => fetcher.stop());
  }

  /** Throws if the missing blobs do not fit on the disk, before any of them is downloaded. */
  private async assertSpace(missing: readonly BlobRef[]): Promise<void> {
    let needed = 0;
    for (const { blob, size } of missing) {
      const begun = await stat(this.pathOf(blob, '.data')).catch(() => undefined);
      needed += Math.max(0, size - (begun?.blocks ?? 0) * 512);
    }
    const free = this.space.room();
    if (needed <= free) return;
    throw toolOrDataBundleErrors('no-space', {
      name: this.options.bundle.name,
      needed: formatBytes(needed),
      free: formatBytes(free),
    });
  }

  private async openPartial(id: BlobId, hashes: Uint8Array, onBytes: (bytes: number) => void): Promise<PartialBlob> {
    const manifest = verifyManifest(id, hashes);
    const bitmap = manifest.chunks.length > 1 ? this.pathOf(id, '.chunks') : undefined;
    const paths = { data: this.pathOf(id, '.data'), bitmap };
    const progress = await readSavedChunkBitmap(paths, manifest);
    // A crash can leave a file that was made read-only and not yet renamed.
    await (progress.count > 0 ? chmod(paths.data, 0o600) : rm(paths.data, { force: true }));
    const present = countReceivedBytes(progress, manifest.size);
    const reservation = this.space.reserve(manifest.size - present, 'own');
    onBytes(present);
    const used = (bytes: number) => {
      reservation.used(bytes);
      onBytes(bytes);
    };
    const place = async () => {
      await this.saveHashes(id, manifestToBytes(manifest));
      await rename(paths.data, this.pathOf(id));
      return true;
    };
    const deps = { disk: systemDisk, shelf: { place }, writes: this.writes, watchWrite: undefined, closed: () => {} };
    return new PartialBlobFile(deps, id, manifest, hashes, paths, progress, { ...reservation, used });
  }

  private async saveHashes(blob: BlobId, hashes: Uint8Array): Promise<void> {
    await rm(this.pathOf(blob, '.hashes'), { force: true });
    await writeReadOnlyFile(systemDisk, this.pathOf(blob, '.hashes'), hashes);
  }

  private pathOf(blob: BlobId, suffix = ''): string {
    return join(this.options.folder, blob + suffix);
  }
}
