/**
 * The server side of an online backup, on the control socket. The server writes nothing outside its folder. It pins the
 * files that the command will read, and serves its store and bucket, which only it can read.
 *
 * `backup` opens a session and suspends blob deletion, and `backup-moment` takes the snapshot. The session closes on
 * `backup-end`, when the `backup` connection closes, or after an idle timeout.
 */
import { z } from 'zod';
import type { BlobStore } from '../../blobs/blob.js';
import type { Clock } from '../../runtime/clock.js';
import { type ControlCommandHandler, controlSocketErrors } from '../../runtime/control.js';
import type { DataFolder } from '../../runtime/data-folder.js';
import type { Logger } from '../../runtime/logging/logger.js';
import { type StoreCursor, storeCursorSchema } from '../../runtime/store/change-journal.js';
import type { KeyValueStore } from '../../runtime/store/store.js';
import type { KeyValueStoreSnapshot } from '../../runtime/store/store-snapshots.js';
import { formatSchemaProblem, validateWithSchema } from '../../runtime/text/schema-messages.js';
import { Semaphore } from '../../runtime/waiting/semaphore.js';
import { backupErrors } from './errors.js';
import { hardLinkUploadsForBackup, removeStaleBackupHardLinks, removeUploadBackupHardLinks } from './held-files.js';
import { backupTimestampSchema, saveLastBackupTime } from './record.js';
import { encodeBackupRows, type Row, TRANSIENT_NAMESPACES, toChangeRow } from './rows.js';
import { backupBlobSizeSchema, blobIdSchema } from './snapshot.js';

export const BACKUP_RANGE_BYTES_MAX = 4 * 2 ** 20;
/** Maximum bytes of rows per response, so that user requests are served between pages. */
const PAGE_BYTES_MAX = 2 ** 20;
/** Idle timeout of a backup session, so that a suspended command cannot block blob deletion indefinitely. */
export const BACKUP_SESSION_IDLE_MS_MAX = 10 * 60_000;

const inSession = z.object({ session: z.string().max(64) });
const blobArgs = inSession
  .extend({ blob: blobIdSchema, start: backupBlobSizeSchema, end: backupBlobSizeSchema })
  .refine(({ start, end }) => end - start <= BACKUP_RANGE_BYTES_MAX, 'asks for too many bytes');
const changesArgs = inSession.extend({ since: storeCursorSchema });
const endArgs = inSession.extend({ isGood: z.boolean() });

export interface BackupServiceDeps {
  folder: Pick<DataFolder, 'path'>;
  store: Pick<KeyValueStore, 'snapshot' | 'prepareForBackup'>;
  blobs: () => Pick<BlobStore, 'holdAll' | 'open' | 'read'>;
  clock: Clock;
  log: Logger;
}

export function createBackupHandlers(deps: BackupServiceDeps): Record<string, ControlCommandHandler> {
  const folder = deps.folder.path;
  let current: Session | undefined;
  let count = 0;
  removeStaleBackupHardLinks(folder);

  const command =
    <T extends { session: string }>(
      schema: z.ZodType<T>,
      work: (session: Session, args: T) => Promise<unknown>,
    ): ControlCommandHandler =>
    async (args) => {
      const { data, problem } = validateWithSchema(schema, args);
      if (problem !== undefined) throw controlSocketErrors('malformed', { reason: formatSchemaProblem(problem) });
      if (current?.name !== data.session || current.signal.aborted) {
        throw backupErrors('broken-off', { folder, reason: 'the server process closed the backup session' });
      }
      current.heard();
      return work(current, data);
    };

  return {
    backup: async (_args, progress, signal) => {
      // Wait for an aborted session to finish cleaning up, instead of rejecting the new one.
      if (current?.signal.aborted) await current.over;
      if (current !== undefined) throw backupErrors('under-way', { folder });
      count += 1;
      deps.store.prepareForBackup?.();
      const session = new Session(deps, `${process.pid}-${count}`);
      current = session;
      const held = session.hold(signal, () => progress({ session: session.name, hasBucket: !!deps.blobs().open }));
      const forget = () => {
        current = undefined;
      };
      session.over = held.then(forget, forget);
      await held;
      return {};
    },
    'backup-alive': command(inSession, async () => ({})),
    'backup-moment': command(inSession, (session) => session.freeze()),
    'backup-rows': command(inSession, (session) => session.page((rows) => rows.next())),
    'backup-changes': command(changesArgs, (session, { since }) =>
      session.page(async (rows) => (await rows.nextChanges(since, TRANSIENT_NAMESPACES))?.map(toChangeRow)),
    ),
    'backup-blob': command(blobArgs, async (_session, { blob, start, end }) => {
      const parts: Uint8Array[] = [];
      for await (const part of deps.blobs().read(blob, { start, end })) parts.push(part);
      return { bytes: Buffer.concat(parts).toString('base64') };
    }),
    'backup-end': command(endArgs, (session, { isGood }) => session.end(isGood)),
  };
}

class Session {
  /** Resolves when the backup session has released all its resources. */
  over: Promise<void> = Promise.resolve();
  private readonly ended = new AbortController();
  /** Runs the backup session's operations one at a time, so that cleanup waits for the one in progress. */
  private readonly steps = new Semaphore(1);
  private frozen: { rows: KeyValueStoreSnapshot; takenAt: number } | undefined;
  private unsent: Buffer = Buffer.alloc(0);
  private cancelIdleTimer = () => {};

  constructor(
    private readonly deps: BackupServiceDeps,
    readonly name: string,
  ) {}

  get signal(): AbortSignal {
    return this.ended.signal;
  }

  async hold(connection: AbortSignal, onHeld: () => void): Promise<void> {
    const { folder, blobs } = this.deps;
    const ended = new Promise((resolve) => this.signal.addEventListener('abort', resolve, { once: true }));
    connection.addEventListener('abort', () => this.ended.abort(), { once: true });
    if (connection.aborted) this.ended.abort();
    const release = await blobs().holdAll?.();
    try {
      this.heard();
      onHeld();
      await ended;
    } finally {
      this.cancelIdleTimer();
      release?.();
      await this.steps.run(async () => {
        await this.frozen?.rows.close();
        await removeUploadBackupHardLinks(folder.path);
      });
    }
  }

  /** Restarts the session's idle timeout. */
  heard(): void {
    this.cancelIdleTimer();
    this.cancelIdleTimer = this.deps.clock.after(BACKUP_SESSION_IDLE_MS_MAX, () => {
      this.deps.log.warn({}, 'aborted a backup because the backup command stopped responding');
      this.ended.abort();
    });
  }

  freeze(): Promise<{ takenAt: number; cursor: StoreCursor }> {
    const { folder, store, clock } = this.deps;
    return this.steps.run(async () => {
      if (this.frozen === undefined) {
        await hardLinkUploadsForBackup(folder.path, this.signal, () => {
          const rows = store.snapshot?.();
          if (rows === undefined) throw new Error('this store does not support snapshots');
          this.frozen = { rows, takenAt: backupTimestampSchema.parse(Math.floor(clock.now())) };
        });
      }
      return { takenAt: this.moment.takenAt, cursor: await this.moment.rows.getCursor() };
    });
  }

  /**
   * Returns the next page of encoded rows, which is empty at the end. `isWhole` is true if the page ends on a row
   * boundary. Returns null if `read` returns undefined.
   */
  page(
    read: (rows: KeyValueStoreSnapshot) => Promise<Row[] | undefined>,
  ): Promise<{ bytes: string; isWhole: boolean } | null> {
    return this.steps.run(async () => {
      if (this.unsent.length === 0) {
        const rows = await read(this.moment.rows);
        if (rows === undefined) return null;
        this.unsent = encodeBackupRows(rows);
      }
      const page = this.unsent.subarray(0, PAGE_BYTES_MAX);
      this.unsent = this.unsent.subarray(page.length);
      return { bytes: page.toString('base64'), isWhole: this.unsent.length === 0 };
    });
  }

  async end(isGood: boolean): Promise<object> {
    this.ended.abort();
    await this.over;
    if (!isGood) return {};
    const { takenAt } = this.moment;
    saveLastBackupTime(this.deps.folder.path, takenAt);
    this.deps.log.info({ takenAt }, 'backup completed');
    return {};
  }

  private get moment(): { rows: KeyValueStoreSnapshot; takenAt: number } {
    if (this.frozen === undefined)
      throw controlSocketErrors('malformed', { reason: 'the backup snapshot has not been taken yet' });
    return this.frozen;
  }
}
