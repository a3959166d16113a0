/**
 * Uploads that go with their account to another home. What its owner has sent is on this node's disk alone, and no job knows
 * of it yet; so it becomes a blob, and an entry says what it was: how far it had come, and what its sender told of it. The
 * next home finds it by the id that the sender has, brings the bytes when she asks for it, and takes the entry back, so that
 * an upload is used once wherever it was.
 *
 * An entry and not a message to the next home: that one may go before the upload is used, and a drain is over only when
 * everything that entries name is safe.
 */
import { constants } from 'node:fs';
import { chmod, copyFile, readdir, readFile, rename, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { FileStore } from '@tus/file-store';
import { Upload } from '@tus/server';
import { draftOf, type EntryPayload } from '../../../protocol/account/entries.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import { hasIntact } from '../../../protocol/blobs/integrity.js';
import { manifestId } from '../../../protocol/blobs/manifest.js';
import { hashFile } from '../../../protocol/blobs/recover.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { syncPath } from '../../../protocol/runtime/folders.js';

type CarriedFile = NonNullable<EntryPayload<'upload.carried'>['file']>;

export interface CarriedUploadsDeps {
  log: Pick<AccountLog, 'view' | 'append'>;
  blobs: Pick<BlobStore, 'adopt' | 'has' | 'path' | 'size' | 'verify'>;
  /** Rejects when no holder can be reached now. */
  bringBlob: (account: string, blob: string, signal: AbortSignal) => Promise<void>;
  clock: Clock;
}

const ASIDE = '.coming';
/** Beside an upload whose file becomes a blob: which one, and since when. */
const NOTE = '.given';
const NOTE_TEXT = /^(\d+) (\w+)$/;

export class CarriedUploads {
  constructor(
    private readonly deps: CarriedUploadsDeps,
    private readonly options: { keepMs: number },
  ) {}

  /** Nothing may come of it meanwhile. When this resolves it is in the log, and gone from `store`. */
  async give(store: FileStore, account: string, upload: Upload, signal: AbortSignal): Promise<void> {
    const { log, clock } = this.deps;
    const { id, offset, size, metadata } = upload;
    const file: CarriedFile = { offset, metadata: metadata ?? {}, carriedAt: clock.now() };
    if (size !== undefined) file.size = size;
    if (offset > 0) file.blob = await this.asBlob(join(store.directory, id), signal);
    await log.append(account, () => [entryOf(id, file)]);
    await this.forget(store, id);
  }

  /**
   * Renamed and not copied: a node may have to leave because its disk is full. Which blob it becomes is on disk before, so
   * that a crash, or a log that takes no entry now, leaves an upload that is found again.
   */
  private async asBlob(path: string, signal: AbortSignal): Promise<string> {
    const { blobs, clock } = this.deps;
    const before = await noteAt(path);
    if (before !== undefined && !(await exists(path))) return before.blob;
    const { manifest } = await hashFile(path, signal);
    signal.throwIfAborted();
    await writeFile(`${path}${NOTE}`, `${clock.now()} ${manifestId(manifest)}`);
    await syncPath(`${path}${NOTE}`);
    await syncPath(join(path, '..'));
    try {
      return (await blobs.adopt(path, signal)).blob;
    } catch (error) {
      // It goes on as a file, and must not be found as a blob once it is used.
      if (await exists(path)) await rm(`${path}${NOTE}`, { force: true });
      throw error;
    }
  }

  private async forget(store: FileStore, id: string): Promise<void> {
    const path = join(store.directory, id);
    await rm(path, { force: true });
    await store.configstore.delete(id);
    await rm(`${path}${NOTE}`, { force: true });
  }

  /** What came along under this id; undefined when there is no such upload, or a home has had it already. */
  async find(store: FileStore, account: string, id: string): Promise<CarriedFile | undefined> {
    const record = (await this.deps.log.view(account)).get('upload', id);
    const file = record?.file ?? (await this.halfGiven(store, id, record?.applied ?? 0));
    return file && this.deps.clock.now() - file.carriedAt <= this.options.keepMs ? file : undefined;
  }

  /** Its file is a blob already, and no entry tells of it: it did not go. */
  async halfGiven(store: FileStore, id: string, toldAt: number): Promise<CarriedFile | undefined> {
    const path = join(store.directory, id);
    const note = await noteAt(path);
    const offset = note && this.deps.blobs.size(note.blob);
    if (note === undefined || offset === undefined || note.at <= toldAt || (await exists(path))) return undefined;
    const upload = await store.configstore.get(id);
    if (upload === undefined) return undefined;
    const { size, metadata } = upload;
    const file: CarriedFile = { blob: note.blob, offset, metadata: metadata ?? {}, carriedAt: note.at };
    return size === undefined ? file : { ...file, size };
  }

  /** After a start: the uploads that were on their way into the log, by id. Those that are still files go on as such. */
  async recover(store: FileStore): Promise<{ id: string; file: CarriedFile }[]> {
    const found: { id: string; file: CarriedFile }[] = [];
    for (const name of await readdir(store.directory)) {
      if (!name.endsWith(NOTE)) continue;
      const id = name.slice(0, -NOTE.length);
      const path = join(store.directory, id);
      const file = await this.halfGiven(store, id, 0);
      if (file !== undefined) found.push({ id, file });
      else if (await exists(path)) {
        // A file that becomes a blob is made read-only first.
        await chmod(path, 0o600);
        await rm(`${path}${NOTE}`, { force: true });
      }
    }
    return found;
  }

  /** Into `store`, where it goes on as if it had begun here. */
  async take(store: FileStore, account: string, id: string, file: CarriedFile, signal: AbortSignal): Promise<void> {
    const { log, blobs, bringBlob } = this.deps;
    const path = join(store.directory, id);
    const { blob, size, metadata } = file;
    // It is here when a crash came before the entry.
    if (!(await exists(path))) {
      const upload = new Upload({ id, offset: 0, metadata, ...(size === undefined ? {} : { size }) });
      if (blob === undefined) await store.create(upload);
      else {
        if (!(await hasIntact(blobs, blob))) await bringBlob(account, blob, signal);
        await copyWritable(blobs.path(blob), `${path}${ASIDE}`);
        await store.configstore.set(id, upload);
        await rename(`${path}${ASIDE}`, path);
        await syncPath(store.directory);
        // Used, it must not be found a second time.
        await rm(`${path}${NOTE}`, { force: true });
      }
    }
    await log.append(account, (view) => (view.get('upload', id)?.file ? [entryOf(id, null)] : []));
  }
}

async function noteAt(path: string): Promise<{ at: number; blob: string } | undefined> {
  const text = await readFile(`${path}${NOTE}`, 'utf8').catch(() => '');
  const [, at, blob] = NOTE_TEXT.exec(text) ?? [];
  return at === undefined || blob === undefined ? undefined : { at: Number(at), blob };
}

async function exists(path: string): Promise<boolean> {
  return (await stat(path).catch(() => undefined)) !== undefined;
}

/** A blob's file is for reading only, and a copy would be too. */
async function copyWritable(from: string, to: string): Promise<void> {
  await rm(to, { force: true });
  await copyFile(from, to, constants.COPYFILE_FICLONE);
  await chmod(to, 0o600);
  await syncPath(to);
}

function entryOf(id: string, file: CarriedFile | null) {
  return draftOf('upload.carried', { id, file });
}
