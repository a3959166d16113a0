/**
 * Records the use of histories that leaves no other trace in the log: opening, downloading and keeping.
 * A use by the owner also restores an expired history.
 */
import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { AccountView, HistoryRecord } from '../../../protocol/account/records.js';
import { homeNodeAccountCalls } from '../../../protocol/calls/account.js';
import { DAY_MS } from '../../../protocol/deletion/decision.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { getExponentialDelayMs } from '../../../protocol/runtime/waiting/backoff.js';
import { hasExpired } from '../../data/histories/expired.js';
import type { HomeCalls } from '../home-calls.js';
import { isAccountExempt } from './exemptions.js';
import type { NoticeMailer } from './notice-mail.js';
import { buildRestoredDraft } from './notices.js';

export interface HistoryUseDeps {
  log: Pick<AccountLog, 'append' | 'view' | 'writer'>;
  homeCalls: Pick<HomeCalls, 'serve'>;
  mailer: Pick<NoticeMailer, 'sendRestored'>;
  isHome(account: string): boolean;
  ids: { next(): string };
  clock: Clock;
  logger: Logger;
}

/** A read by someone else keeps a history in use, but only the owner's use restores an expired one. */
type UseReport = { account: string; history: string; isByOwner?: true };

const RETRY = { firstMs: 1000, mostMs: 60_000 };
/** The home may never accept a report: the account may have been erased, or moved to a version before 0.5.0. */
const REPORT_MS_MAX = 7 * DAY_MS;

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
  /** The histories whose use is not in the log yet, for example because the home is full or down, by account. */
  private readonly unsaved = new Map<string, Map<string, UseReport>>();
  private readonly background: BackgroundTasks;
  private readonly recordAtHome: (use: UseReport) => Promise<unknown>;

  constructor(private readonly deps: HistoryUseDeps) {
    this.background = new BackgroundTasks({ log: deps.logger });
    this.recordAtHome = deps.homeCalls.serve(homeNodeAccountCalls.recordUse, async (use) => {
      await this.record(use.account, use.history, use.isByOwner === true);
      return {};
    });
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  /** Records the use of those of these items that are in the account. A request neither waits for it nor fails. */
  note(view: AccountView, ids: readonly string[], { isByOwner }: { isByOwner: boolean }): void {
    for (const id of ids) {
      const history = findHistoryId(view, id);
      // The history may have expired while the request was being served.
      if (this.needsRecord(view, history) || (isByOwner && hasExpired(view, history)))
        this.report({ account: view.account, history, ...(isByOwner && { isByOwner }) });
    }
  }

  /**
   * Restores the expired histories that are or contain these items, which their owner is about to use. If that cannot
   * be saved now, as on a full disk, it is retried, and nothing of the account is purged meanwhile.
   */
  async restore(view: AccountView, ids: readonly string[]): Promise<void> {
    for (const history of new Set(ids.map((id) => findHistoryId(view, id)))) {
      if (!hasExpired(view, history)) continue;
      const use = { account: view.account, history, isByOwner: true as const };
      await this.recordAtHome(use).catch((error: unknown) => {
        if (!isDomainError(error)) throw error;
        this.report(use);
      });
    }
  }

  /** Whether a use of the account is waiting to be saved. */
  hasUnsaved(account: string): boolean {
    return this.unsaved.has(account);
  }

  /** Records a permitted read by someone other than the owner, whose home may be another node. */
  noteRead({ owner, id }: { owner: string; id: string }): void {
    this.background.run('find the history of a read', async () => {
      const view = await this.deps.log.view(owner, { inPassing: true });
      if (isUseTracked(view)) this.note(view, [id], { isByOwner: false });
    });
  }

  async flush(account: string): Promise<void> {
    const unsaved = this.unsaved.get(account) ?? new Map<string, UseReport>();
    for (const [key, use] of unsaved) {
      await this.recordAtHome(use);
      unsaved.delete(key);
    }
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

  private report(use: UseReport): void {
    const unsaved = this.unsaved.get(use.account);
    this.unsaved.set(
      use.account,
      (unsaved ?? new Map<string, UseReport>()).set(`${use.history} ${use.isByOwner}`, use),
    );
    if (unsaved === undefined) this.flushUntilSaved(use.account);
  }

  private async record(account: string, history: string, isByOwner: boolean): Promise<void> {
    const { log, ids, mailer, clock } = this.deps;
    let notification: string | undefined;
    const { view } = await log.append(account, (now) => {
      notification = isByOwner && hasExpired(now, history) ? ids.next() : undefined;
      if (notification === undefined) return this.needsRecord(now, history) ? [this.buildUseDraft(history)] : [];
      return [
        createDraftEntry('history.updated', { id: history, deleted: false }),
        this.buildUseDraft(history),
        buildRestoredDraft(now, { id: notification, history }, clock.now()),
      ];
    });
    if (notification !== undefined) await mailer.sendRestored(view, { id: notification, history });
  }

  private buildUseDraft(id: string) {
    return createDraftEntry('cleanup.used', { id, usedAt: this.deps.clock.now() });
  }

  /** No entry is needed if the next review starts the period anyway, since that covers all use until then. */
  private needsRecord(view: AccountView, id: string): boolean {
    const history = view.get('history', id);
    if (history === undefined || history.deleted || !isUseTracked(view) || isAccountExempt(view)) return false;
    const newUse = findNewUse(view, id);
    // A temporary home's log may be old, so a home relies only on its own entry. Others have just fetched the log.
    if (this.deps.isHome(view.account)) return !newUse?.endsWith(this.deps.log.writer);
    return newUse === undefined && Boolean(view.get('cleanupItem', id)?.timer);
  }

  private flushUntilSaved(account: string): void {
    const { clock, logger, isHome } = this.deps;
    const deadline = clock.monotonic() + REPORT_MS_MAX;
    let failures = 0;
    this.background.repeat('recording the use of histories', {
      clock,
      pass: async () => {
        try {
          await this.flush(account);
        } catch (error) {
          if (!isDomainError(error)) throw error;
          if (isHome(account) || clock.monotonic() < deadline) return getExponentialDelayMs(failures++, RETRY);
          logger.warn({ account, reason: describeError(error) }, "gave up reporting a history's use to its home");
          this.unsaved.delete(account);
        }
        return 'done' as const;
      },
    });
  }
}

function findHistoryId(view: AccountView, id: string): string {
  const item =
    view.get('dataset', id) ?? view.get('collection', id) ?? view.get('job', id) ?? view.get('invocation', id);
  return item?.history ?? id;
}

/** Returns the stamp of a use that is later than the start of the history's period. */
function findNewUse(view: AccountView, history: string): string | undefined {
  const stamp = view.stampOf?.('cleanupItem', history, 'usedAt');
  return stamp === view.get('cleanupItem', history)?.timer?.use ? undefined : stamp;
}
