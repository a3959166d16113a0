/** One review of an account at its home: starts and stops periods, gives notice, and removes what is due. */

import { isDeepStrictEqual } from 'node:util';
import { createDraftEntry, logEntryToRecordPatches } from '../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import {
  CLEANUP_ITEMS_PER_ENTRY_MAX,
  CLEANUP_RULE_NAMES,
  type CleanupClockReading,
  type CleanupRuleName,
  type CleanupTimer,
} from '../../../protocol/account/kinds/cleanup.js';
import type { AccountView } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { findUnusedConversions } from '../../data/histories/conversion-purge.js';
import { requireOwnHistory } from '../../data/histories/mutable.js';
import { generateHistoryPurge } from '../../data/histories/purge.js';
import type { WorkflowVersionReader } from '../../data/histories/referrers.js';
import { EXPIRY_NOTICE_SOURCE } from '../notifications/schemas.js';
import { type CleanupHome, getCountedMs, type RunningTime, takeReading } from './counted-time.js';
import { type HistoryUse, listExpiringHistories } from './history-use.js';
import type { NoticeMailer } from './notice-mail.js';
import { buildNoticeDrafts } from './notices.js';
import type { CleanupRules } from './rules.js';
import { type CleanupCandidate, type CleanupStep, getNextCleanupStep, surveyAccount } from './survey.js';

export interface AccountReviewDeps {
  log: Pick<AccountLog, 'append' | 'view'>;
  time: Pick<RunningTime, 'savedMs' | 'currentMs' | 'unconfirmedMs'>;
  mailer: Pick<NoticeMailer, 'send'>;
  use: Pick<HistoryUse, 'restore' | 'hasUnsaved'>;
  readWorkflow: WorkflowVersionReader;
  /** Fetches the account's and the rules' latest changes from other nodes. Returns false if some may be missing. */
  confirm(): Promise<boolean>;
  /** Whether this node is still the home under the same lease, and the rules are the same. */
  isCurrent(): boolean;
  ids: { next(): string };
  clock: Clock;
}

/** When an account that does not change needs its next review. */
export interface NextReview {
  /** A running time. */
  atMs: number;
  /** The running time at which the next item is to be removed. */
  removalAtMs: number;
  /** The notices that have been neither mailed nor seen. */
  undelivered: string[];
}

export const NO_REVIEW: NextReview = {
  atMs: Number.POSITIVE_INFINITY,
  removalAtMs: Number.POSITIVE_INFINITY,
  undelivered: [],
};

/** A move loses the time since the last reading, which is at most this share of the shortest period. */
const READING_SHARE = 0.1;

export class AccountReview {
  private readonly slices = new EventLoopYielder('applying clean-up rules');
  private readonly account: string;
  private readonly rules: CleanupRules;
  private readonly reading: CleanupClockReading;
  private isReadingSaved = false;

  constructor(
    private readonly deps: AccountReviewDeps,
    private view: AccountView,
    private readonly options: { rules: CleanupRules; home: CleanupHome },
  ) {
    this.account = view.account;
    this.rules = options.rules;
    this.reading = takeReading(view.get('cleanupClock', view.account)?.reading, options.home, deps.time);
  }

  async run(): Promise<NextReview> {
    const last = this.view.get('cleanupClock', this.account)?.reading;
    const { home } = this.options;
    if (!isDeepStrictEqual(last, { ...last, ...home })) await this.write(() => []);
    if (home.isLockedOut) return NO_REVIEW;
    let candidates = await this.survey();
    if (this.selectDue(candidates, 'removal').length > 0 && (await this.deps.confirm())) {
      await this.removeDue();
      candidates = await this.survey();
    }
    await this.updateTimers(candidates);
    await this.giveNotice(this.selectDue(candidates, 'notice'));
    const undelivered = await this.followNotices();

    const readingMs = READING_SHARE * Math.min(...Object.values(this.rules).map(({ periodMs }) => periodMs));
    const next = { notice: Number.POSITIVE_INFINITY, removal: Number.POSITIVE_INFINITY };
    for (const candidate of candidates) {
      const step = getNextCleanupStep(this.view, candidate);
      if ('atMs' in step) next[step.is] = Math.min(next[step.is], step.atMs);
    }
    const { countedMs, runningMs } = this.reading;
    const isCounting = Number.isFinite(Math.min(next.notice, next.removal));
    if (isCounting && countedMs >= (last?.countedMs ?? 0) + readingMs) await this.write(() => []);
    const readingAtMs = (this.isReadingSaved ? countedMs : (last?.countedMs ?? 0)) + readingMs;
    return {
      atMs: (isCounting ? Math.min(next.notice, readingAtMs) : next.notice) - countedMs + runningMs,
      removalAtMs: next.removal - countedMs + runningMs,
      undelivered,
    };
  }

  private async survey(): Promise<CleanupCandidate[]> {
    const work = surveyAccount(this.view, this.rules, this.reading.starts, this.deps.readWorkflow);
    const { candidates, usedAgain } = await this.slices.run(work);
    if (this.deps.isCurrent()) await this.deps.use.restore(this.view, usedAgain);
    return candidates;
  }

  private selectDue(candidates: readonly CleanupCandidate[], wanted: CleanupStep['is']): CleanupCandidate[] {
    const { savedMs, unconfirmedMs } = this.deps.time;
    const countedMs = getCountedMs(this.reading, savedMs) - (wanted === 'removal' ? unconfirmedMs : 0);
    return candidates.filter((candidate) => {
      const step = getNextCleanupStep(this.view, candidate);
      return step.is === wanted && 'atMs' in step && step.atMs <= countedMs;
    });
  }

  /** Appends entries after this review's reading. `build` gets the counted time at which a period may start. */
  private async write(build: (startMs: number) => DraftLogEntry[]): Promise<void> {
    const { account: id, reading, deps } = this;
    const { view } = await deps.log.append(id, () => {
      if (!deps.isCurrent()) return [];
      // A crash can leave the running time behind the reading, from which the next home would continue.
      const drafts = build(Math.max(reading.countedMs, getCountedMs(reading, deps.time.currentMs)));
      return this.isReadingSaved ? drafts : [createDraftEntry('cleanup.counted', { id, reading }), ...drafts];
    });
    this.view = view;
    this.isReadingSaved = true;
  }

  private async updateTimers(candidates: readonly CleanupCandidate[]): Promise<void> {
    for (const batch of inBatches(candidates.filter(({ timer }) => timer === undefined)))
      await this.write((sinceMs) => [setTimers(batch, ({ state, use }) => ({ state, sinceMs, ...(use && { use }) }))]);
    // An item that is exempt gets a whole period once that ends.
    const running = new Set(candidates.map(({ id }) => id));
    const stopped: [string, null][] = [];
    await this.slices.each(this.view.list('cleanupItem'), ({ id, timer }) => {
      const isPurged = () => (this.view.get('dataset', id) ?? this.view.get('history', id))?.purged;
      if (timer && !running.has(id) && !isPurged()) stopped.push([id, null]);
    });
    for (const batch of inBatches(stopped))
      await this.write(() => [createDraftEntry('cleanup.timed', { timers: Object.fromEntries(batch) })]);
  }

  private async giveNotice(due: readonly CleanupCandidate[]): Promise<void> {
    const { ids, clock } = this.deps;
    for (const batch of inBatches(due)) {
      const notice = { id: ids.next(), histories: batch.map(({ id }) => id), hasExpired: false, rules: this.rules };
      await this.write(() => [
        ...buildNoticeDrafts(this.view, notice, clock.now()),
        setTimers(batch, ({ timer }) => timer && { ...timer, notice: notice.id }),
      ]);
    }
  }

  /** Withdraws the notices that no longer apply, starts the delivered ones, and mails and returns the others. */
  private async followNotices(): Promise<string[]> {
    const undelivered: string[] = [];
    for (const { id, isMailed, startMs } of [...this.view.list('cleanupNotice')]) {
      if (this.slices.isDue()) await this.slices.pause();
      const { source, seenAt, deleted } = this.view.get('notification', id) ?? {};
      if (source !== EXPIRY_NOTICE_SOURCE) continue;
      const histories = listExpiringHistories(this.view, id).map((history) => history.id);
      if (histories.length === 0) {
        if (!deleted) await this.write(() => [createDraftEntry('notification.updated', { id, deleted: true })]);
      } else if (startMs === undefined && (isMailed || seenAt != null || deleted)) {
        await this.write((now) => [createDraftEntry('cleanup.noticed', { id, startMs: now })]);
      } else if (startMs === undefined) {
        await this.deps.mailer.send(this.view, { id, histories, hasExpired: false, rules: this.rules });
        undelivered.push(id);
      }
    }
    return undelivered;
  }

  /**
   * Surveys the account again and removes what is due. Any other change to the account ends the removal until the next
   * review, since it could exempt an item. The writer of bulk changes would go on, even after a restore.
   */
  private async removeDue(): Promise<void> {
    const { log, use, isCurrent } = this.deps;
    const view = await log.view(this.account);
    this.view = view;
    let expected = view.patchCount ?? Number.NaN;
    const due = this.selectDue(await this.survey(), 'removal');
    for (const rule of CLEANUP_RULE_NAMES) {
      for (const batch of inBatches(await this.slices.run(planRemovals(view, due, rule)))) {
        const drafts = [...batch, ...this.describeRemovals(rule, batch)];
        const { entries } = await log.append(this.account, (now) =>
          now === view && now.patchCount === expected && isCurrent() && !use.hasUnsaved(this.account) ? drafts : [],
        );
        if (entries.length === 0) return;
        expected += drafts.flatMap(({ type, payload }) => logEntryToRecordPatches(type, payload)).length;
      }
    }
  }

  /** Builds the entry from which the audit event is derived, and the notification about expired histories. */
  private describeRemovals(rule: CleanupRuleName, batch: readonly DraftLogEntry[]): DraftLogEntry[] {
    const { rules, view, deps } = this;
    const [histories = [], datasets = []] = ['history.', 'dataset.'].map((prefix) =>
      batch.filter(({ type }) => type.startsWith(prefix)).map(({ payload }) => String(payload.id)),
    );
    const periodMs = rules[rule]?.periodMs ?? 0;
    const applied = createDraftEntry('cleanup.applied', { rule, periodMs, histories, datasets });
    if (rule === 'purge-deleted') return [applied];
    const notice = { id: deps.ids.next(), histories, hasExpired: true, rules };
    return [applied, ...buildNoticeDrafts(view, notice, deps.clock.now())];
  }
}

function* planRemovals(
  view: AccountView,
  due: readonly CleanupCandidate[],
  rule: CleanupRuleName,
): Generator<void, DraftLogEntry[]> {
  const own = due.filter((candidate) => candidate.rule === rule);
  if (rule === 'expire-unused') return own.map(({ id }) => createDraftEntry('history.updated', { id, deleted: true }));
  const ids = new Set(own.map(({ id }) => id));
  const drafts: DraftLogEntry[] = [];
  for (const { kind, id } of own) {
    if (kind === 'history') {
      for (const step of generateHistoryPurge(view, requireOwnHistory(view, id))) {
        if (step !== undefined) drafts.push(step);
        yield;
      }
    } else if (!ids.has(view.get(kind, id)?.history ?? '')) drafts.push(createDraftEntry('dataset.purged', { id }));
  }
  const purged = drafts.filter(({ type }) => type === 'dataset.purged').map(({ payload }) => String(payload.id));
  const conversions = yield* findUnusedConversions(view, new Set(purged));
  // Purge implicit conversions before their sources. After a crash in between, no later purge would find them.
  return [...Array.from(conversions.keys(), (id) => createDraftEntry('dataset.purged', { id })), ...drafts];
}

/** Gives the candidates new timers, and returns the entry that records them. */
function setTimers(
  batch: readonly CleanupCandidate[],
  build: (candidate: CleanupCandidate) => CleanupTimer | undefined,
): DraftLogEntry {
  for (const candidate of batch) candidate.timer = build(candidate);
  const timers = Object.fromEntries(batch.map(({ id, timer }) => [id, timer ?? null]));
  return createDraftEntry('cleanup.timed', { timers });
}

function* inBatches<T>(items: Iterable<T>): Iterable<T[]> {
  const batch: T[] = [];
  for (const item of items) {
    batch.push(item);
    if (batch.length === CLEANUP_ITEMS_PER_ENTRY_MAX) yield batch.splice(0);
  }
  if (batch.length > 0) yield batch;
}
