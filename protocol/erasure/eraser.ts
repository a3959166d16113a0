/**
 * This folder erases accounts and keeps their tombstones. This file runs erasures on one holder, a node or the
 * coordinator. Records are deleted immediately, and files once no other account is known to reference them. Each stage
 * is idempotent, and is marked as done only after the store has been compacted.
 */

import type { BlobRefWithLastKeptTime, BlobStore } from '../blobs/blob.js';
import type { BackupsSurvivingErasure } from '../calls/erasure.js';
import { decideErasedBlobDeletion } from '../deletion/decision.js';
import type { AccountLog } from '../log/account-log.js';
import { readBackupStatus } from '../ops/backup/record.js';
import { USAGE_CHECKPOINT_NAMESPACE } from '../ops/usage/checkpoints.js';
import type { Clock } from '../runtime/clock.js';
import type { DataFolder } from '../runtime/data-folder.js';
import { describeError, isExpectedFailure } from '../runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../runtime/lifecycle.js';
import type { Logger } from '../runtime/logging/logger.js';
import { deleteRows, keyRangeForId } from '../runtime/store/delete-rows.js';
import { listRollbackCopies } from '../runtime/store/migrations/rollback-copy.js';
import type { KeyValueStore } from '../runtime/store/store.js';
import { getExponentialDelayMs } from '../runtime/waiting/backoff.js';
import type { NextPass } from '../runtime/waiting/supervised-loop.js';
import { WakeupSignal } from '../runtime/waiting/wakeup.js';
import type { ErasedAccountBlobList } from './erased-files.js';
import { deleteAccountLog, listBlobIdsInAccountLog } from './log-rows.js';
import type { AccountErasureState, AccountTombstoneStore } from './tombstones.js';

export const ERASURE_RETRY_BACKOFF = { firstMs: 1000, mostMs: 60_000 };
const INCOMPLETE = 'account erasure is incomplete; will retry';

/** The erasure operations that nodes and the coordinator implement differently. */
export interface AccountErasureHooks {
  /** Store namespaces whose keys contain e-mail addresses or names. */
  personalKeys: readonly string[];
  /** Stops the account's work and deletes its data outside the log. */
  forget(account: string, signal: AbortSignal): Promise<void>;
  /** Repeats the writes to other logs that `forget` skips while they are read-only. Returns false if it must wait. */
  finishRecords?(account: string): Promise<boolean>;
  /** Returns one page of the blobs that no other account references, or null if that cannot be determined yet. */
  unsharedFiles(account: string, after: string | undefined, signal: AbortSignal): Promise<string[] | null>;
  /** Whether any account currently needs the blob. Called under the blob store's deletion lock. */
  isNeeded(blob: string): Promise<boolean>;
  busySince: (() => number | undefined) | undefined;
  /** Called when the account's files are gone, before the store is compacted. */
  finish?(account: string): Promise<void>;
}

export interface AccountEraserDeps {
  tombstones: AccountTombstoneStore;
  files: Pick<ErasedAccountBlobList, 'add'>;
  store: KeyValueStore;
  log: () => Pick<AccountLog, 'unload'>;
  blobs: () => Pick<BlobStore, 'has' | 'remove' | 'removeRemnants'>;
  usage: { refresh(): Promise<unknown> };
  holder: AccountErasureHooks;
  clock: Clock;
  logger: Logger;
}

export class AccountEraser implements LifecycleService {
  private readonly background: BackgroundTasks;
  private readonly wakeup: WakeupSignal;
  private rounds = 0;

  constructor(private readonly deps: AccountEraserDeps) {
    this.background = new BackgroundTasks({ log: deps.logger });
    this.wakeup = new WakeupSignal(deps.clock);
  }

  async start(): Promise<void> {
    const { tombstones, clock } = this.deps;
    this.background.repeat('erase accounts', {
      clock,
      wakeup: this.wakeup,
      wakeOn: [() => tombstones.onChange(() => this.wake())],
      failureMessage: INCOMPLETE,
      pass: (signal) => this.eraseDue(signal),
    });
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  /** Retries pending erasures immediately and resets the back-off. */
  wake(): void {
    this.rounds = 0;
    this.wakeup.wake();
  }

  private async eraseDue(signal: AbortSignal): Promise<NextPass> {
    const { tombstones } = this.deps;
    const unexpected = [
      ...(await this.advance('ordered', 'records-erased', (account) => this.eraseRecords(account, signal))),
      ...(await this.advance('records-erased', 'erased', (account) => this.eraseFiles(account, signal))),
    ];
    if (unexpected.length > 0) throw unexpected[0];
    if (tombstones.at('erased').length === tombstones.size) return 'idle';
    return getExponentialDelayMs(this.rounds++, ERASURE_RETRY_BACKOFF);
  }

  /**
   * Runs one erasure stage for all accounts that are due. They share one store compaction, and one account's failure
   * does not block the others. Returns the unexpected errors.
   */
  private async advance(
    from: AccountErasureState['stage'],
    to: AccountErasureState['stage'],
    step: (account: string) => Promise<boolean>,
  ): Promise<unknown[]> {
    const { tombstones, store, holder, logger } = this.deps;
    const { signal } = this.background;
    const unexpected: unknown[] = [];
    const noteFailure = (error: unknown) => {
      if (!isExpectedFailure(error)) unexpected.push(error);
      else if (!signal.aborted) logger.warn({ reason: describeError(error) }, INCOMPLETE);
      return false;
    };
    const finished: AccountErasureState[] = [];
    for (const erasure of tombstones.at(from)) {
      if (!signal.aborted && (await step(erasure.account).catch(noteFailure))) finished.push(erasure);
    }
    if (finished.length === 0 || signal.aborted) return unexpected;
    try {
      await store.compact?.(holder.personalKeys);
      await tombstones.transition(finished, to);
      logger.info({ accounts: finished.map(({ account }) => account), stage: to }, 'account erasure stage completed');
    } catch (error) {
      noteFailure(error);
    }
    return unexpected;
  }

  private async eraseRecords(account: string, signal: AbortSignal): Promise<boolean> {
    const { store, log, files, holder, usage } = this.deps;
    await log().unload?.(account);
    await files.add(account, listBlobIdsInAccountLog(store, account));
    await holder.forget(account, signal);
    await deleteAccountLog(store, account);
    // The usage tables notice the new tombstone, and are rebuilt from the remaining logs.
    await usage.refresh();
    await deleteRows(store, USAGE_CHECKPOINT_NAMESPACE, keyRangeForId(account));
    return true;
  }

  private async eraseFiles(account: string, signal: AbortSignal): Promise<boolean> {
    const { holder } = this.deps;
    if ((await holder.finishRecords?.(account)) === false) return false;
    let isDone = true;
    let failure: { error: unknown } | undefined;
    let after: string | undefined;
    do {
      const page = await holder.unsharedFiles(account, after, signal);
      if (page === null) return false;
      for (const blob of page) {
        signal.throwIfAborted();
        try {
          if (!(await this.eraseFile(blob))) isDone = false;
        } catch (error) {
          // One file that cannot be deleted must not keep the others.
          failure ??= { error };
        }
      }
      after = page.at(-1);
    } while (after !== undefined);
    if (failure !== undefined) throw failure.error;
    if (isDone) await holder.finish?.(account);
    return isDone;
  }

  /** Deletes a blob unless another account needs it. Returns false if it must be retried. */
  private async eraseFile(blob: string): Promise<boolean> {
    const { holder, clock } = this.deps;
    const blobs = this.deps.blobs();
    if (await holder.isNeeded(blob)) return true;
    const canDelete = async ({ keptAt }: BlobRefWithLastKeptTime) => {
      const context = { now: clock.now(), busySince: holder.busySince?.() };
      return decideErasedBlobDeletion({ isNeeded: await holder.isNeeded(blob), keptAt }, context).may === 'go';
    };
    if (blobs.has(blob) && !(await blobs.remove(blob, canDelete))) return false;
    return (await blobs.removeRemnants?.(blob)) ?? true;
  }
}

export function getUnerasedBackupInfo(folder: DataFolder): BackupsSurvivingErasure {
  return { lastBackupAt: readBackupStatus(folder.path).lastBackupAt, upgradeCopies: listRollbackCopies(folder).length };
}
