/**
 * This folder erases accounts and keeps their tombstones. This file runs erasures on one holder, a node or the
 * coordinator. Records are deleted immediately, and files once no other account is known to reference them. Each stage
 * is idempotent, and is marked as done only after the store has been compacted.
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

/** The erasure operations that nodes and the coordinator implement differently. */
export interface ErasureHolder {
  /** Store namespaces whose keys contain e-mail addresses or names. */
  personalKeys: readonly string[];
  /** Stops the account's work and deletes its data outside the log. */
  forget(account: string, signal: AbortSignal): Promise<void>;
  /** Returns one page of the blobs that no other account references, or null if that cannot be determined yet. */
  unsharedFiles(account: string, after: string | undefined, signal: AbortSignal): Promise<string[] | null>;
  /** Whether any account currently needs the blob. Called under the blob store's deletion lock. */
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

  /** Retries pending erasures immediately and resets the back-off. */
  wake(): void {
    this.rounds = 0;
    this.wakeup.wake();
  }

  /**
   * Runs one stage for all accounts that are due. They share one compaction, and a failure does not block the others.
   */
  private async advance(from: Erasure['stage'], to: Erasure['stage'], step: (account: string) => Promise<boolean>) {
    const { tombstones, store, holder, logger } = this.deps;
    const { signal } = this.background;
    const warn = (error: unknown) => {
      if (!signal.aborted) logger.warn({ reason: describeError(error) }, 'account erasure is incomplete; will retry');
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
      logger.info({ accounts: finished.map(({ account }) => account), stage: to }, 'account erasure stage completed');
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

  /** Deletes a blob unless another account needs it. Returns false if it must be retried. */
  private async eraseFile(blob: string): Promise<boolean> {
    const { holder, clock } = this.deps;
    const blobs = this.deps.blobs();
    if (await holder.isNeeded(blob)) return true;
    const canDelete = async ({ keptAt }: KeptBlob) => {
      const context = { now: clock.now(), busySince: holder.busySince?.() };
      return judgeErased({ isNeeded: await holder.isNeeded(blob), keptAt }, context).may === 'go';
    };
    if (blobs.has(blob) && !(await blobs.remove(blob, canDelete))) return false;
    return (await blobs.removeRemnants?.(blob)) ?? true;
  }
}

export function untouchedCopiesOf(folder: DataFolder): UntouchedCopies {
  return { lastBackupAt: backupStatus(folder.path).lastBackupAt, upgradeCopies: keptCopies(folder).length };
}
