/** Records the use of histories that leaves no other trace in the log: opening, downloading and keeping. */
import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { AccountView, HistoryRecord } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { isAccountExempt } from './exemptions.js';

export interface HistoryUseDeps {
  log: Pick<AccountLog, 'append' | 'view' | 'ownerOf' | 'writer'>;
  isHome(account: string): boolean;
  clock: Clock;
  logger: Logger;
}

export function isUseTracked(view: AccountView | undefined): boolean {
  return view?.get('cleanupClock', view.account)?.reading.tracksUse ?? false;
}

/** Returns the histories of a notice that are still to expire. */
export function listExpiringHistories(view: AccountView, notice: string): HistoryRecord[] {
  return (view.get('cleanupNotice', notice)?.histories ?? []).flatMap((id) => {
    const history = view.get('history', id);
    const isNoticed = view.get('cleanupItem', id)?.timer?.notice === notice && findNewUse(view, id) === undefined;
    return history && !history.deleted && isNoticed ? [history] : [];
  });
}

export class HistoryUse implements LifecycleService {
  /** Whether some account at this node may have histories that can expire. */
  isNeeded = false;
  /** The histories whose use is not in the log yet, for example because the disk is full, by account. */
  private readonly unsaved = new Map<string, Set<string>>();
  private readonly background: BackgroundTasks;

  constructor(private readonly deps: HistoryUseDeps) {
    this.background = new BackgroundTasks({ log: deps.logger });
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  /**
   * Records that a request has used the items with these ids, of which only the `checked` ones may be another user's.
   * The request does not wait, and never fails because of it.
   */
  note(caller: AccountView | undefined, { checked, others }: { checked: string[]; others: string[] }): void {
    const ids = [...checked, ...others.filter((id) => caller && findHistory(caller, id))];
    if (ids.length === 0) return;
    const { log, logger } = this.deps;
    this.background.run('record the use of a history', async () => {
      for (const id of ids) {
        try {
          const view = caller && findHistory(caller, id) ? caller : await this.findOwnerView(id);
          const history = view && isUseTracked(view) && !isAccountExempt(view) && findHistory(view, id);
          // The next review restarts the period for this process's last entry, which covers all use until then.
          if (!history || history.deleted || findNewUse(view, history.id)?.endsWith(log.writer)) continue;
          const unsaved = this.unsaved.get(view.account) ?? new Set();
          this.unsaved.set(view.account, unsaved.add(history.id));
          await this.flush(view.account);
        } catch (error) {
          if (!isDomainError(error)) throw error;
          logger.debug({ id, reason: describeError(error) }, 'failed to record the use of a history; will retry');
        }
      }
    });
  }

  async flush(account: string): Promise<void> {
    const unsaved = this.unsaved.get(account);
    if (unsaved === undefined) return;
    const ids = [...unsaved];
    await this.deps.log.append(account, () => ids.map((id) => this.buildUseDraft(id)));
    for (const id of ids) unsaved.delete(id);
    if (this.unsaved.get(account)?.size === 0) this.unsaved.delete(account);
  }

  /** Keeps a history, or all those of a notice, and restores the ones that have expired. Returns their records. */
  async keep(account: string, id: string): Promise<HistoryRecord[]> {
    const list = (view: AccountView) =>
      (view.get('cleanupNotice', id)?.histories ?? [id]).flatMap((one) => view.get('history', one) ?? []);
    const { view } = await this.deps.log.append(account, (now) => {
      const kept = list(now).filter((history) => !history.purged && (!history.deleted || hasExpired(now, history.id)));
      const ids = new Set(kept.map((history) => history.id));
      const notices = new Set(kept.flatMap((history) => now.get('cleanupItem', history.id)?.timer?.notice ?? []));
      const answered = [...notices].filter((one) => listExpiringHistories(now, one).every((left) => ids.has(left.id)));
      return [
        ...kept.flatMap((one) =>
          one.deleted ? createDraftEntry('history.updated', { id: one.id, deleted: false }) : [],
        ),
        ...kept.map((history) => this.buildUseDraft(history.id)),
        ...answered.map((notice) => createDraftEntry('notification.updated', { id: notice, deleted: true })),
      ];
    });
    return list(view);
  }

  private buildUseDraft(id: string) {
    return createDraftEntry('cleanup.used', { id, usedAt: this.deps.clock.now() });
  }

  private async findOwnerView(id: string): Promise<AccountView | undefined> {
    const owner = await this.deps.log.ownerOf(id);
    return owner !== undefined && this.deps.isHome(owner) ? this.deps.log.view(owner) : undefined;
  }
}

function findHistory(view: AccountView, id: string): HistoryRecord | undefined {
  const item =
    view.get('dataset', id) ?? view.get('collection', id) ?? view.get('job', id) ?? view.get('invocation', id);
  return view.get('history', item?.history ?? id);
}

/** Returns the stamp of a use that is later than the start of the history's period. */
function findNewUse(view: AccountView, history: string): string | undefined {
  const stamp = view.stampOf?.('cleanupItem', history, 'usedAt');
  return stamp === view.get('cleanupItem', history)?.timer?.use ? undefined : stamp;
}

/** Whether a deleted history was deleted by the rule, and not by its owner. */
function hasExpired(view: AccountView, history: string): boolean {
  const removal = view.stampOf?.('cleanupItem', history, 'removedBy') ?? '';
  return removal > (view.stampOf?.('history', history, 'deleted') ?? '');
}
