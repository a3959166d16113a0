/**
 * A running process's part in its backup, through the control socket. The process writes nothing outside its folder: it holds
 * still what the command is going to read, and hands out what only it can read, which is its store and its bucket.
 *
 *   none → holding (`backup`: no blob is deleted) → frozen (`backup-moment`) → none
 *
 * A session ends with `backup-end`, with the connection of `backup`, or when the command has been silent for too long.
 */
import { z } from 'zod';
import type { BlobStore } from '../../blobs/blob.js';
import type { Clock } from '../../runtime/clock.js';
import { type ControlHandler, controlErrors } from '../../runtime/control.js';
import type { DataFolder } from '../../runtime/data-folder.js';
import type { Logger } from '../../runtime/logging/logger.js';
import type { Store } from '../../runtime/store/store.js';
import type { StoreSnapshot } from '../../runtime/store/store-snapshots.js';
import { check, sentenceOf } from '../../runtime/text/schema-words.js';
import { Limit } from '../../runtime/waiting/limit.js';
import { backupErrors } from './errors.js';
import { holdFiles, releaseFiles, releaseLeftovers } from './held-files.js';
import { momentSchema, recordBackup } from './record.js';
import { packRows } from './rows.js';
import { blobIdSchema, sizeSchema } from './snapshot.js';

export const RANGE_BYTES_MAX = 4 * 2 ** 20;
/** One answer of rows. Users' requests come between two of them. */
const PAGE_BYTES_MAX = 2 ** 20;
/** A command that was suspended must not keep deletion off for ever. */
export const SILENCE_MS_MAX = 10 * 60_000;

const inSession = z.object({ session: z.string().max(64) });
const blobArgs = inSession
  .extend({ blob: blobIdSchema, start: sizeSchema, end: sizeSchema })
  .refine(({ start, end }) => end - start <= RANGE_BYTES_MAX, 'asks for too many bytes');
const endArgs = inSession.extend({ isGood: z.boolean() });

export interface BackupServiceDeps {
  folder: Pick<DataFolder, 'path'>;
  store: Pick<Store, 'snapshot'>;
  blobs: () => Pick<BlobStore, 'holdAll' | 'open' | 'read'>;
  clock: Clock;
  log: Logger;
}

export function backupCommands(deps: BackupServiceDeps): Record<string, ControlHandler> {
  const folder = deps.folder.path;
  let current: Session | undefined;
  let count = 0;
  releaseLeftovers(folder);

  const command =
    <T extends { session: string }>(
      schema: z.ZodType<T>,
      work: (session: Session, args: T) => Promise<unknown>,
    ): ControlHandler =>
    async (args) => {
      const { data, problem } = check(schema, args);
      if (problem !== undefined) throw controlErrors('malformed', { reason: sentenceOf(problem) });
      if (current?.name !== data.session || current.signal.aborted) {
        throw backupErrors('broken-off', { folder, reason: 'the running process has given it up' });
      }
      current.heard();
      return work(current, data);
    };

  return {
    backup: async (_args, progress, signal) => {
      // One whose command has just gone is only cleaning up.
      if (current?.signal.aborted) await current.over;
      if (current !== undefined) throw backupErrors('under-way', { folder });
      count += 1;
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
    'backup-rows': command(inSession, (session) => session.rows()),
    'backup-blob': command(blobArgs, async (_session, { blob, start, end }) => {
      const parts: Uint8Array[] = [];
      for await (const part of deps.blobs().read(blob, { start, end })) parts.push(part);
      return { bytes: Buffer.concat(parts).toString('base64') };
    }),
    'backup-end': command(endArgs, (session, { isGood }) => session.end(isGood)),
  };
}

class Session {
  /** Resolves when nothing is held any more. */
  over: Promise<void> = Promise.resolve();
  private readonly ended = new AbortController();
  /** Cleaning up waits for the step that is under way. */
  private readonly steps = new Limit(1);
  private frozen: { rows: StoreSnapshot; takenAt: number } | undefined;
  private unsent: Buffer = Buffer.alloc(0);
  private cancelSilence = () => {};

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
      this.cancelSilence();
      release?.();
      await this.steps.run(async () => {
        await this.frozen?.rows.close();
        await releaseFiles(folder.path);
      });
    }
  }

  heard(): void {
    this.cancelSilence();
    this.cancelSilence = this.deps.clock.after(SILENCE_MS_MAX, () => {
      this.deps.log.warn({}, 'a backup was given up, because its command says nothing any more');
      this.ended.abort();
    });
  }

  freeze(): Promise<{ takenAt: number }> {
    const { folder, store, clock } = this.deps;
    return this.steps.run(async () => {
      if (this.frozen === undefined) {
        await holdFiles(folder.path, this.signal, () => {
          const rows = store.snapshot?.();
          if (rows === undefined) throw new Error('this store gives no snapshots');
          this.frozen = { rows, takenAt: momentSchema.parse(Math.floor(clock.now())) };
        });
      }
      return { takenAt: this.moment.takenAt };
    });
  }

  /** `isWhole`: the bytes end with a row. No bytes: there are no more rows. */
  rows(): Promise<{ bytes: string; isWhole: boolean }> {
    return this.steps.run(async () => {
      if (this.unsent.length === 0) this.unsent = packRows(await this.moment.rows.next());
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
    recordBackup(this.deps.folder.path, takenAt);
    this.deps.log.info({ takenAt }, 'a backup was made');
    return {};
  }

  private get moment(): { rows: StoreSnapshot; takenAt: number } {
    if (this.frozen === undefined) throw controlErrors('malformed', { reason: 'the backup has no moment yet' });
    return this.frozen;
  }
}
