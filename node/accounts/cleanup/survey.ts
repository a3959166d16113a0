/**
 * Lists the histories and datasets to which clean-up rules apply, and decides what is due. No I/O.
 * Each item has a *state*, a digest that differs after any event that must restart its period. States are compared
 * instead of times, so the clock of the node that wrote a change does not matter, nor does when the change arrives.
 */
import type { CleanupClockReading, CleanupRuleName, CleanupTimer } from '../../../protocol/account/kinds/cleanup.js';
import { type AccountView, getLastChangeTime, type HistoryRecord } from '../../../protocol/account/records.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import { iterateCollectionDatasets } from '../../data/collections/traversal.js';
import { getExpiryStamp, hasExpired } from '../../data/histories/expired.js';
import { iterateHistoryRecords } from '../../data/histories/item-walk.js';
import type { WorkflowVersionReader } from '../../data/histories/referrers.js';
import {
  type CleanupExemption,
  findCleanupExemptions,
  getAccountExemptionStamps,
  isAccountExempt,
  isDatasetShared,
} from './exemptions.js';
import type { CleanupRules, CleanupSetting } from './rules.js';

export interface CleanupCandidate {
  kind: 'history' | 'dataset';
  id: string;
  rule: CleanupRuleName;
  setting: CleanupSetting;
  state: string;
  /** The stamp of the history's last recorded use. */
  use: string | undefined;
  /** The item's timer, if it was started in the present state. */
  timer: CleanupTimer | undefined;
  /** The time of the last change or recorded use. Only for display. */
  lastUsedAt: number;
}

export interface CleanupSurvey {
  candidates: CleanupCandidate[];
  exempt: Partial<Record<CleanupExemption, number>>;
  /** The expired histories that were used without being restored. They are no candidates. */
  usedAgain: string[];
}

/** Sums up the write times of a history's records. Unlike the latest time, the sum also shows a change that arrives late. */
class Activity {
  sum = 0;
  lastAt = 0;
  /** The stamp of the last job's submission. */
  lastJob = '';

  add(record: { writtenAt: number; applied: number }): void {
    this.sum = (this.sum + record.writtenAt) % 2 ** 52;
    this.lastAt = Math.max(this.lastAt, getLastChangeTime(record));
  }
}

export function* surveyAccount(
  view: AccountView,
  rules: CleanupRules,
  starts: CleanupClockReading['starts'] | undefined,
  readWorkflow: WorkflowVersionReader,
): Generator<void, CleanupSurvey> {
  const survey: CleanupSurvey = { candidates: [], exempt: {}, usedAgain: [] };
  if (isAccountExempt(view) || Object.keys(rules).length === 0) return survey;
  const { items, containers } = yield* findCleanupExemptions(view, readWorkflow);
  const histories = [...view.list('history')].filter(({ purged }) => !purged);
  const needsInputUse = rules['expire-unused'] || histories.some(({ id }) => hasExpired(view, id));
  const inputUse = needsInputUse ? yield* findInputUse(view) : undefined;
  const accountStamps = getAccountExemptionStamps(view);
  const consider = (
    item: Pick<CleanupCandidate, 'kind' | 'id' | 'rule' | 'lastUsedAt'>,
    changes: number,
    exemption: CleanupExemption | undefined,
  ) => {
    const { kind, id, rule } = item;
    const setting = rules[rule];
    if (setting === undefined) return;
    if (exemption !== undefined) {
      survey.exempt[exemption] = (survey.exempt[exemption] ?? 0) + 1;
      return;
    }
    const use = rule === 'expire-unused' ? view.stampOf?.('cleanupItem', id, 'usedAt') : undefined;
    const deletion = view.stampOf?.(kind, id, 'deleted') ?? '';
    // Whatever may have hidden a use also restarts the period of an expired history. The longer text differs from that
    // of 0.5.0, which restores nothing, so time under that version does not count either.
    const start = `${starts?.[rule] ?? ''}${hasExpired(view, id) ? ` ${starts?.['expire-unused']}` : ''}`;
    const state = deriveEntityId(id, rule, setting.version, start, accountStamps, deletion, use ?? '', changes);
    const timer = view.get('cleanupItem', id)?.timer;
    survey.candidates.push({ ...item, setting, state, use, timer: timer?.state === state ? timer : undefined });
  };

  for (const history of histories) {
    const { id, deleted } = history;
    const activity = inputUse?.get(id) ?? new Activity();
    if (isUsedAfterExpiry(view, id, activity)) {
      survey.usedAgain.push(id);
      continue;
    }
    const isShared = yield* readHistory(view, history, activity);
    const exemption = items.get(id) ?? containers.get(id) ?? (isShared && !deleted ? 'shared' : undefined);
    const usedAt = view.get('cleanupItem', id)?.usedAt ?? 0;
    const lastUsedAt = Math.max(view.importedUpdateTime?.(id) ?? activity.lastAt, usedAt);
    // A history is marked as deleted while it is being copied or imported, so each new dataset restarts that period.
    const changes = deleted ? view.itemIds(id, 'dataset').length : activity.sum;
    consider(
      { kind: 'history', id, rule: deleted ? 'purge-deleted' : 'expire-unused', lastUsedAt },
      changes,
      exemption,
    );
    for (const dataset of iterateHistoryRecords(view, id, 'dataset')) {
      yield;
      if (!dataset.deleted || dataset.purged) continue;
      consider(
        { kind: 'dataset', id: dataset.id, rule: 'purge-deleted', lastUsedAt: getLastChangeTime(dataset) },
        0,
        items.get(id) ?? items.get(dataset.id) ?? (!deleted && isDatasetShared(view, dataset) ? 'shared' : undefined),
      );
    }
    yield;
  }
  return survey;
}

/**
 * Whether the log shows a use that no request has reported as one of an expired history: a job whose request did not
 * name the history's items, or any use at a temporary home that did not know of the expiry.
 */
function isUsedAfterExpiry(view: AccountView, history: string, { lastJob }: Activity): boolean {
  const expiry = getExpiryStamp(view, history);
  return (
    expiry !== undefined &&
    [lastJob, view.stampOf?.('cleanupItem', history, 'usedAt') ?? ''].some((use) => use > expiry)
  );
}

/** Adds a history and its items to `activity`. Returns whether one of its datasets is shared. */
function* readHistory(view: AccountView, history: HistoryRecord, activity: Activity): Generator<void, boolean> {
  let isShared = false;
  activity.add(history);
  for (const collection of iterateHistoryRecords(view, history.id, 'collection')) yield activity.add(collection);
  for (const dataset of iterateHistoryRecords(view, history.id, 'dataset')) {
    isShared ||= isDatasetShared(view, dataset);
    yield activity.add(dataset);
  }
  return isShared;
}

/** Returns, by history, the activity of the jobs that ran in it or read from it, and of the copying from it. */
function* findInputUse(view: AccountView): Generator<void, Map<string, Activity>> {
  const activities = new Map<string, Activity>();
  const add = (history: string, event: Parameters<Activity['add']>[0], job = '') => {
    const activity = activities.get(history) ?? new Activity();
    activity.add(event);
    if (job > activity.lastJob) activity.lastJob = job;
    activities.set(history, activity);
  };
  for (const { copiedFrom, createdAt, applied } of view.list('dataset')) {
    const original = copiedFrom === undefined ? undefined : view.get('dataset', copiedFrom);
    // A later change to the copy is no use of the original.
    if (original !== undefined) add(original.history, { writtenAt: createdAt, applied });
    yield;
  }
  // Many jobs can read one large collection.
  const historiesByInput = new Map<string, Set<string | undefined>>();
  for (const job of view.list('job')) {
    const histories = new Set([job.history]);
    const values = (job.valuesFrom ?? []).map((id) => ({ kind: 'dataset' as const, id }));
    for (const { kind, id } of [...Object.values(job.inputs).flat(), ...values]) {
      const found = historiesByInput.get(id) ?? new Set([view.get(kind, id)?.history]);
      const collection = historiesByInput.has(id) ? undefined : view.get('collection', id);
      if (collection !== undefined) {
        for (const { history } of iterateCollectionDatasets(view, collection)) {
          found.add(history);
          yield;
        }
        historiesByInput.set(id, found);
      }
      for (const history of found) if (history !== undefined) histories.add(history);
      yield;
    }
    const submitted = view.stampOf?.('job', job.id);
    for (const history of histories) add(history, job, submitted);
    yield;
  }
  return activities;
}

/** What happens next to an item, and at which counted time. `delivery` lasts until the notice is mailed or seen. */
export type CleanupStep = { is: 'start' | 'delivery' } | { is: 'notice' | 'removal'; atMs: number };

export function getNextCleanupStep(view: AccountView, { rule, setting, timer }: CleanupCandidate): CleanupStep {
  if (timer === undefined) return { is: 'start' };
  const endMs = timer.sinceMs + setting.periodMs;
  if (rule === 'purge-deleted') return { is: 'removal', atMs: endMs };
  if (timer.notice === undefined) return { is: 'notice', atMs: endMs - setting.noticeMs };
  const startMs = view.get('cleanupNotice', timer.notice)?.startMs;
  if (startMs === undefined) return { is: 'delivery' };
  return { is: 'removal', atMs: Math.max(endMs, startMs + setting.noticeMs) };
}

/** Returns the least time until an item is removed. */
export function getRemainingMs(view: AccountView, candidate: CleanupCandidate, countedMs: number): number {
  const step = getNextCleanupStep(view, candidate);
  const { periodMs, noticeMs } = candidate.setting;
  if (!('atMs' in step)) return step.is === 'start' ? periodMs : noticeMs;
  return Math.max(0, step.atMs - countedMs) + (step.is === 'notice' ? noticeMs : 0);
}
