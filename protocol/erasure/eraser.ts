/**
 * Carries out erasures at one holder, a node or the coordinator. Records go at once. Files go when it is known that no
 * other account refers to them. Each stage can be repeated, and is saved only after the store's files were rewritten.
 */
import type { BlobStore, KeptBlob } from '../blobs/blob.js';
import type { UntouchedCopies } from '../calls/erasure.js';
import { judgeErased } from '../deletion/verdict.js';
import type { AccountLog } from '../log/account-log.js';
import { backupStatus } from '../ops/backup/record.js';
import { NOTES_NAMESPACE } from '../ops/usage/notes.js';
import type { Clock } from '../runtime/clock.js';
import type { DataFolder } from '../runtime/data-folder.js';
import { describeError } from '../runtime/errors.js';
import { Background, type Part } from '../runtime/lifecycle.js';
import type { Logger } from '../runtime/logging/logger.js';
import { deleteRows, rowsOf } from '../runtime/store/delete-rows.js';
import { keptCopies } from '../runtime/store/migrations/kept-copy.js';
import type { Store } from '../runtime/store/store.js';
import { pauseAfter } from '../runtime/waiting/backoff.js';
import { Wakeup } from '../runtime/waiting/wakeup.js';
import type { ErasedFiles } from './erased-files.js';
import { deleteLog, filesInLog } from './log-rows.js';
import type { Erasure, Tombstones } from './tombstones.js';

export const ERASURE_RETRY = { firstMs: 1000, mostMs: 60_000 };

/** What differs between a node and the coordinator. */
export interface ErasureHolder {
  /** Namespaces whose keys hold addresses or names. */
  personalKeys: readonly string[];
  /** Ends the account's work, and deletes what the holder keeps about it outside the log. */
  forget(account: string, signal: AbortSignal): Promise<void>;
  /** One page of the files that no other account refers to. Null while that cannot be known. */
  unsharedFiles(account: string, after: string | undefined, signal: AbortSignal): Promise<string[] | null>;
  /** Whether an account needs the file now. It is asked inside the blob store's lock. */
  isNeeded(blob: string): Promise<boolean>;
  busySince?(): number | undefined;
  /** Called when the account's files are gone, before the store is compacted. */
  finish?(account: string): Promise<void>;
}

export interface EraserDeps {
  tombstones: Tombstones;
  files: Pick<ErasedFiles, 'add'>;
  store: Store;
  log: () => Pick<AccountLog, 'unload'>;
  blobs: () => Pick<BlobStore, 'has' | 'remove' | 'removeRemnants'>;
  usage: { refresh(): Promise<unknown> };
  holder: ErasureHolder;
  clock: Clock;
  logger: Logger;
}

export class Eraser implements Part {
  private readonly background: Background;
  private readonly wakeup: Wakeup;
  private rounds = 0;
  private unsubscribe: (() => void) | undefined;

  constructor(private readonly deps: EraserDeps) {
    this.background = new Background({ log: deps.logger });
    this.wakeup = new Wakeup(deps.clock);
  }

  async start(): Promise<void> {
    const { tombstones } = this.deps;
    this.unsubscribe = tombstones.onChange(() => this.wake());
    this.background.run('erase accounts', async (signal) => {
      while (!signal.aborted) {
        await this.advance('ordered', 'records-erased', (account) => this.eraseRecords(account, signal));
        await this.advance('records-erased', 'erased', (account) => this.eraseFiles(account, signal));
        const isDone = tombstones.at('erased').length === tombstones.size;
        await this.wakeup.wait(signal, isDone ? undefined : pauseAfter(this.rounds++, ERASURE_RETRY));
      }
    });
  }

  async stop(): Promise<void> {
    this.unsubscribe?.();
    await this.background.stop();
  }

  /** Something that an erasure waits for may have happened. */
  wake(): void {
    this.rounds = 0;
    this.wakeup.wake();
  }

  /** All accounts at one stage share a compaction, and one that fails does not hold up the others. */
  private async advance(from: Erasure['stage'], to: Erasure['stage'], step: (account: string) => Promise<boolean>) {
    const { tombstones, store, holder, logger } = this.deps;
    const { signal } = this.background;
    const warn = (error: unknown) => {
      if (!signal.aborted) logger.warn({ reason: describeError(error) }, 'an erasure is not finished and is retried');
      return false;
    };
    const finished: Erasure[] = [];
    for (const erasure of tombstones.at(from)) {
      if (!signal.aborted && (await step(erasure.account).catch(warn))) finished.push(erasure);
    }
    if (finished.length === 0 || signal.aborted) return;
    try {
      await store.compact?.(holder.personalKeys);
      await tombstones.transition(finished, to);
      logger.info({ accounts: finished.map(({ account }) => account), stage: to }, 'an erasure has advanced');
    } catch (error) {
      warn(error);
    }
  }

  private async eraseRecords(account: string, signal: AbortSignal): Promise<boolean> {
    const { store, log, files, holder, usage } = this.deps;
    await log().unload?.(account);
    await files.add(account, filesInLog(store, account));
    await holder.forget(account, signal);
    await deleteLog(store, account);
    // The usage tables notice the new tombstone, and are rebuilt from the remaining logs.
    await usage.refresh();
    await deleteRows(store, NOTES_NAMESPACE, rowsOf(account));
    return true;
  }

  private async eraseFiles(account: string, signal: AbortSignal): Promise<boolean> {
    const { holder } = this.deps;
    let isDone = true;
    let after: string | undefined;
    do {
      const page = await holder.unsharedFiles(account, after, signal);
      if (page === null) return false;
      for (const blob of page) {
        signal.throwIfAborted();
        if (!(await this.eraseFile(blob))) isDone = false;
      }
      after = page.at(-1);
    } while (after !== undefined);
    if (isDone) await holder.finish?.(account);
    return isDone;
  }

  /** False if the file has to be tried again. */
  private async eraseFile(blob: string): Promise<boolean> {
    const { holder, clock } = this.deps;
    const blobs = this.deps.blobs();
    if (await holder.isNeeded(blob)) return true;
    const mayGo = async ({ keptAt }: KeptBlob) => {
      const circumstances = { now: clock.now(), busySince: holder.busySince?.() };
      return judgeErased({ isNeeded: await holder.isNeeded(blob), keptAt }, circumstances).may === 'go';
    };
    if (blobs.has(blob) && !(await blobs.remove(blob, mayGo))) return false;
    return (await blobs.removeRemnants?.(blob)) ?? true;
  }
}

export function untouchedCopiesOf(folder: DataFolder): UntouchedCopies {
  return { lastBackupAt: backupStatus(folder.path).lastBackupAt, upgradeCopies: keptCopies(folder).length };
}
