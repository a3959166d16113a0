/**
 * Transfers unused uploads when their account moves to another home node. Such an upload exists only on this node's
 * disk, so it is converted to a blob, and an `upload.carried` entry records its offset and metadata. The new home node
 * finds it by the client's upload id, fetches the content on request, and clears the entry so that the upload is used
 * only once.
 * A log entry is used instead of a message because the new home node may also leave before the upload is used, and a
 * drain only finishes when every blob referenced by an entry is safe.
 */
import { constants } from 'node:fs';
import { chmod, copyFile, readdir, readFile, rename, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { FileStore } from '@tus/file-store';
import { Upload } from '@tus/server';
import { createDraftEntry, type LogEntryPayload } from '../../../protocol/account/entries.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import { hasIntactBlob } from '../../../protocol/blobs/integrity.js';
import { computeBlobId } from '../../../protocol/blobs/manifest.js';
import { hashFile } from '../../../protocol/blobs/recover.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { fsyncPath } from '../../../protocol/runtime/folders.js';

type TransferredFile = NonNullable<LogEntryPayload<'upload.carried'>['file']>;

export interface MovedAccountUploadTransferDeps {
  log: Pick<AccountLog, 'view' | 'append'>;
  blobs: Pick<BlobStore, 'adopt' | 'has' | 'path' | 'size' | 'verify' | 'checkFiles'>;
  /** Fetches a blob from another holder. Rejects if no holder is reachable. */
  bringBlob: (account: string, blob: string, signal: AbortSignal) => Promise<void>;
  clock: Clock;
}

const TEMP_SUFFIX = '.coming';
/** Suffix of the marker file that records when an upload was converted to a blob, and that blob's id. */
const MARKER_SUFFIX = '.given';
const MARKER_PATTERN = /^(\d+) (\w+)$/;

export class MovedAccountUploadTransfer {
  constructor(
    private readonly deps: MovedAccountUploadTransferDeps,
    private readonly options: { keepMs: number },
  ) {}

  /**
   * Records an upload in the account log and removes it from `store`. Nothing may write to the upload during the call.
   */
  async give(store: FileStore, account: string, upload: Upload, signal: AbortSignal): Promise<void> {
    const { log, clock } = this.deps;
    const { id, offset, size, metadata } = upload;
    const file: TransferredFile = { offset, metadata: metadata ?? {}, carriedAt: clock.now() };
    if (size !== undefined) file.size = size;
    if (offset > 0) file.blob = await this.convertToBlob(join(store.directory, id), signal);
    await log.append(account, () => [buildTransferDraft(id, file)]);
    await this.forget(store, id);
  }

  /**
   * Moves an upload's file into the blob store. It is renamed, not copied, because the node may be draining due to a
   * full disk. The blob id is written to a marker file first, so the upload can be recovered after a crash or a failed
   * append.
   */
  private async convertToBlob(path: string, signal: AbortSignal): Promise<string> {
    const { blobs, clock } = this.deps;
    const before = await readMarker(path);
    if (before !== undefined && !(await exists(path))) return before.blob;
    const { manifest } = await hashFile(path, signal);
    signal.throwIfAborted();
    await writeFile(`${path}${MARKER_SUFFIX}`, `${clock.now()} ${computeBlobId(manifest)}`);
    await fsyncPath(`${path}${MARKER_SUFFIX}`);
    await fsyncPath(join(path, '..'));
    try {
      return (await blobs.adopt(path, signal)).blob;
    } catch (error) {
      // If the upload is still a file, remove the marker file that says it became a blob. Otherwise the upload could be
      // found again after it has been used.
      if (await exists(path)) await rm(`${path}${MARKER_SUFFIX}`, { force: true });
      throw error;
    }
  }

  private async forget(store: FileStore, id: string): Promise<void> {
    const path = join(store.directory, id);
    await rm(path, { force: true });
    await store.configstore.delete(id);
    await rm(`${path}${MARKER_SUFFIX}`, { force: true });
  }

  /** Returns the transferred upload with this id. Undefined if it is unknown, has expired, or was already restored. */
  async find(store: FileStore, account: string, id: string): Promise<TransferredFile | undefined> {
    const record = (await this.deps.log.view(account)).get('upload', id);
    const file = record?.file ?? (await this.halfGiven(store, id, record?.applied ?? 0));
    return file && this.deps.clock.now() - file.carriedAt <= this.options.keepMs ? file : undefined;
  }

  /** Returns an upload whose transfer was interrupted: its file became a blob, but no log entry records it. */
  async halfGiven(store: FileStore, id: string, loggedAt: number): Promise<TransferredFile | undefined> {
    const path = join(store.directory, id);
    const marker = await readMarker(path);
    if (marker !== undefined) await this.deps.blobs.checkFiles?.([marker.blob]);
    const offset = marker && this.deps.blobs.size(marker.blob);
    if (marker === undefined || offset === undefined || marker.at <= loggedAt || (await exists(path))) return undefined;
    const upload = await store.configstore.get(id);
    if (upload === undefined) return undefined;
    const { size, metadata } = upload;
    const file: TransferredFile = { blob: marker.blob, offset, metadata: metadata ?? {}, carriedAt: marker.at };
    return size === undefined ? file : { ...file, size };
  }

  /**
   * Finds the uploads whose transfer was interrupted by a restart. Those that are still files become normal uploads
   * again.
   */
  async recover(store: FileStore): Promise<{ id: string; file: TransferredFile }[]> {
    const found: { id: string; file: TransferredFile }[] = [];
    for (const name of await readdir(store.directory)) {
      if (!name.endsWith(MARKER_SUFFIX)) continue;
      const id = name.slice(0, -MARKER_SUFFIX.length);
      const path = join(store.directory, id);
      const file = await this.halfGiven(store, id, 0);
      if (file !== undefined) found.push({ id, file });
      else if (await exists(path)) {
        // Restore write access, because a file is made read-only before it becomes a blob.
        await chmod(path, 0o600);
        await rm(`${path}${MARKER_SUFFIX}`, { force: true });
      }
    }
    return found;
  }

  /** Restores a transferred upload into `store`, where it continues as if it had started on this node. */
  async take(store: FileStore, account: string, id: string, file: TransferredFile, signal: AbortSignal): Promise<void> {
    const { log, blobs, bringBlob } = this.deps;
    const path = join(store.directory, id);
    const { blob, size, metadata } = file;
    // The upload's file already exists if an earlier attempt to restore it crashed before recording that in the account
    // log.
    if (!(await exists(path))) {
      const upload = new Upload({ id, offset: 0, metadata, ...(size === undefined ? {} : { size }) });
      if (blob === undefined) await store.create(upload);
      else {
        if (!(await hasIntactBlob(blobs, blob))) await bringBlob(account, blob, signal);
        await copyWritable(blobs.path(blob), `${path}${TEMP_SUFFIX}`);
        await store.configstore.set(id, upload);
        await rename(`${path}${TEMP_SUFFIX}`, path);
        await fsyncPath(store.directory);
        // Remove the marker file that points to the upload's blob, so that the upload is not recovered again after it
        // has been used.
        await rm(`${path}${MARKER_SUFFIX}`, { force: true });
      }
    }
    await log.append(account, (view) => (view.get('upload', id)?.file ? [buildTransferDraft(id, null)] : []));
  }
}

async function readMarker(path: string): Promise<{ at: number; blob: string } | undefined> {
  const text = await readFile(`${path}${MARKER_SUFFIX}`, 'utf8').catch(() => '');
  const [, at, blob] = MARKER_PATTERN.exec(text) ?? [];
  return at === undefined || blob === undefined ? undefined : { at: Number(at), blob };
}

async function exists(path: string): Promise<boolean> {
  return (await stat(path).catch(() => undefined)) !== undefined;
}

/** Copies a blob's read-only file and makes the copy writable. */
async function copyWritable(from: string, to: string): Promise<void> {
  await rm(to, { force: true });
  await copyFile(from, to, constants.COPYFILE_FICLONE);
  await chmod(to, 0o600);
  await fsyncPath(to);
}

function buildTransferDraft(id: string, file: TransferredFile | null) {
  return createDraftEntry('upload.carried', { id, file });
}
