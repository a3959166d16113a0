/**
 * This folder makes a warning follow the unchecked results of a faulty volunteer. This file tags them, and whatever is
 * made from them, in the accounts whose home is this node. Every tagged dataset matches a mark (marks.ts), by which the
 * homes of other accounts recognise its copies. Only warnings and marks are evidence: a tag that a user sets spreads
 * nowhere, and one that a user removes comes back.
 */
import type { AccountLogEntry, DraftLogEntry } from '../../../../protocol/account/entry.js';
import { tagListSchema } from '../../../../protocol/account/kind.js';
import type { AccountView } from '../../../../protocol/account/records.js';
import type { AccountLog, AccountLogEntriesAppliedEvent } from '../../../../protocol/log/account-log.js';
import { extractBlobIds } from '../../../../protocol/log/blob-needs.js';
import type { Clock } from '../../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../../protocol/runtime/errors.js';
import { EventLoopYielder } from '../../../../protocol/runtime/event-loop-yielder.js';
import { BackgroundTasks, type LifecycleService } from '../../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../../protocol/runtime/logging/logger.js';
import { deleteRows, keyRangeForId } from '../../../../protocol/runtime/store/delete-rows.js';
import type { KeyValueStore } from '../../../../protocol/runtime/store/store.js';
import { WakeupSignal } from '../../../../protocol/runtime/waiting/wakeup.js';
import { accountErrors } from '../../../accounts/errors.js';
import type { Notifications } from '../../../accounts/notifications/notifications.js';
import { findHistoryItem, getHistoryItemKind } from '../../../data/provenance/lineage.js';
import { isSuspect, SUSPECT_TAG } from '../../../data/provenance/suspect-tag.js';
import { JOB_DB_NAMESPACES } from '../../namespaces.js';
import { buildDerivedWarningNotification, buildResultWarningNotification, type ResultWarning } from '../warnings.js';
import { getHint, listMarks, SuspectMarks } from './marks.js';
import { traceSuspects } from './trace.js';

const ITEMS_PER_APPEND = 64;
/** The delay before another attempt to write to an account that is moving or read-only. */
const RETRY_MS = 30_000;
const TRACED_ENTRY = /^(dataset|collection)\.(created|updated|elements)$|^job\.(submitted|outcome|inputs)$/;

export interface SuspectResultsDeps {
  accountLog: Pick<AccountLog, 'view' | 'append' | 'onApplied'>;
  store: Pick<KeyValueStore, 'iterate' | 'commit'>;
  notifications: Pick<Notifications, 'send'>;
  isHome(account: string): boolean;
  isLocalOnly(account: string): boolean;
  onHomeChange(listener: (account: string) => void): () => void;
  clock: Clock;
  logger: Logger;
}

export class SuspectResults implements LifecycleService {
  readonly marks: SuspectMarks;
  /** The name of the faulty volunteer, by `<account>/<job>`. */
  private readonly warned = new Map<string, string>();
  /** The ids of each account's suspect records. With them, a change costs no search of the whole account. */
  private readonly traced = new Map<string, Set<string>>();
  /** The ids of the records to examine. Those of an account at another home wait until it moves here. */
  private readonly pending = new Map<string, Set<string>>();
  /** The accounts of `pending` that the next pass visits. */
  private readonly due = new Set<string>();
  /** Accounts to search again, usually because of entries from other nodes, which can arrive in any order. */
  private readonly outdated = new Set<string>();
  private readonly yielder = new EventLoopYielder('tracing suspect results');
  private readonly background: BackgroundTasks;
  private readonly wakeup: WakeupSignal;
  private marksRead = 0;

  constructor(private readonly deps: SuspectResultsDeps) {
    this.marks = new SuspectMarks(deps);
    this.background = new BackgroundTasks({ log: deps.logger });
    this.wakeup = new WakeupSignal(deps.clock);
  }

  async start(): Promise<void> {
    const { store, accountLog, onHomeChange, clock } = this.deps;
    await this.marks.start();
    for await (const [key, name] of store.iterate(JOB_DB_NAMESPACES.warnedJobs))
      this.noteWarned(key, Buffer.from(name).toString());
    this.background.repeat('tagging suspect results', {
      clock,
      wakeup: this.wakeup,
      wakeOn: [
        (wake) => this.marks.changes.add(wake),
        (wake) => onHomeChange((account) => this.pending.has(account) && this.due.add(account) && wake()),
        () => accountLog.onApplied((event) => this.noteEntries(event)),
      ],
      pass: (signal) => this.pass(signal),
    });
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  /** Records a sponsor's warning, which can arrive before the jobs' outcomes, and notifies their owner. */
  async warn(warning: ResultWarning): Promise<void> {
    const { accountLog, notifications, isHome } = this.deps;
    const { account } = warning;
    await this.record(warning);
    const isSent = await notifications.send(
      account,
      buildResultWarningNotification(await accountLog.view(account), warning),
    );
    if (!isSent && !isHome(account)) throw accountErrors('elsewhere');
  }

  /** Stores a warning without notifying anyone. The account may have another home. */
  async record({ account, volunteer, jobs }: ResultWarning): Promise<void> {
    const keys = jobs.map((job) => `${account}/${job}`);
    await this.deps.store.commit(keys.map((key) => ({ ns: JOB_DB_NAMESPACES.warnedJobs, key, value: volunteer })));
    for (const key of keys) this.noteWarned(key, volunteer);
  }

  /** The marks stay, because other users may have copies. */
  async erase(account: string): Promise<void> {
    await deleteRows(this.deps.store, JOB_DB_NAMESPACES.warnedJobs, keyRangeForId(account));
    for (const key of this.warned.keys()) if (key.startsWith(account)) this.warned.delete(key);
    for (const byAccount of [this.traced, this.pending, this.due, this.outdated]) byAccount.delete(account);
  }

  private noteWarned(key: string, volunteer: string): void {
    const [account = '', job = ''] = key.split('/');
    this.warned.set(key, volunteer);
    this.enqueue(account, job);
  }

  private noteEntries({ account, entries, own }: AccountLogEntriesAppliedEvent): void {
    if (this.marks.all.length + this.warned.size === 0) return;
    const isTraced = this.traced.has(account);
    const mayBeOrigin = ({ payload }: AccountLogEntry) =>
      this.warned.has(`${account}/${payload.id}`) ||
      [...extractBlobIds(JSON.stringify(payload))].some((blob) => this.marks.mayConcern(blob));
    if (isTraced && !own) this.outdated.add(account);
    for (const entry of entries)
      if (TRACED_ENTRY.test(entry.type) && (isTraced || mayBeOrigin(entry)))
        this.enqueue(account, String(entry.payload.id));
  }

  private enqueue(account: string, id: string): void {
    this.pending.set(account, (this.pending.get(account) ?? new Set<string>()).add(id));
    this.due.add(account);
    this.wakeup.wake();
  }

  private async pass(signal: AbortSignal): Promise<number | 'idle'> {
    const marks = this.marks.all.slice(this.marksRead);
    for (const hint of new Set(marks.map(getHint))) {
      signal.throwIfAborted();
      for await (const { account, id } of this.marks.findCandidates(hint))
        if (!this.traced.get(account)?.has(id)) this.enqueue(account, id);
    }
    this.marksRead += marks.length;
    for (const account of [...this.due]) {
      signal.throwIfAborted();
      if (!this.due.delete(account)) continue;
      try {
        await (this.deps.isHome(account) ? this.examine(account, signal) : this.release(account));
      } catch (err) {
        this.due.add(account);
        // An account whose log cannot be written now must not hold up the others.
        if (!isDomainError(err) || !err.code.startsWith('log/')) throw err;
        this.deps.logger.warn({ account, err }, 'failed to tag suspect results, will retry');
      }
    }
    return this.due.size > 0 ? RETRY_MS : 'idle';
  }

  /** Stops following an account that has another home. That node lacks the warnings, so their jobs' outputs are marked. */
  private async release(account: string): Promise<void> {
    const pending = this.pending.get(account) ?? new Set();
    for (const id of this.traced.get(account) ?? []) pending.add(id);
    this.traced.delete(account);
    for (const job of [...pending].filter((id) => this.warned.has(`${account}/${id}`))) {
      const view = await this.deps.accountLog.view(account, { inPassing: true });
      const outputs = this.isOrigin(view, job) ? view.madeBy(job) : [];
      await this.mark(view, outputs);
      // The outcome puts the job back if it arrives later.
      pending.delete(job);
      for (const id of outputs) pending.add(id);
    }
  }

  private async examine(account: string, signal: AbortSignal): Promise<void> {
    const ids = this.pending.get(account) ?? new Set();
    this.pending.delete(account);
    try {
      await this.update(await this.deps.accountLog.view(account, { inPassing: true }), ids, signal);
    } catch (err) {
      this.pending.set(account, new Set([...ids, ...(this.pending.get(account) ?? [])]));
      // The records that were found but not tagged are found again by a search.
      if (this.traced.has(account)) this.outdated.add(account);
      throw err;
    }
  }

  private async update(view: AccountView, changed: ReadonlySet<string>, signal: AbortSignal): Promise<void> {
    const ids = [...changed].flatMap((id) => [id, ...view.madeBy(id)]);
    const suspects = this.traced.get(view.account) ?? new Set<string>();
    const found = await this.yielder.run(traceSuspects(view, ids, suspects));
    for (const id of found) suspects.add(id);
    let needsSearch = this.outdated.delete(view.account);
    await this.yielder.each(ids, (id) => {
      needsSearch ||= !suspects.has(id) && this.isOrigin(view, id);
    });
    const toTag = needsSearch ? await this.search(view) : new Set([...found, ...ids.filter((id) => suspects.has(id))]);
    await this.tag(view, [...toTag], signal);
  }

  /** Finds all suspect records of the account, and notifies its owner of those that no warning has named. */
  private async search(view: AccountView): Promise<Set<string>> {
    const { account } = view;
    const suspects = new Set<string>();
    // From here on, changes to the account are queued.
    this.traced.set(account, suspects);
    const ids: string[] = [];
    for (const kind of ['job', 'dataset', 'collection'] as const) {
      await this.yielder.each<{ id: string }>(view.list(kind), ({ id }) => {
        ids.push(id);
        if (this.isOrigin(view, id)) suspects.add(id);
      });
    }
    for (const id of await this.yielder.run(traceSuspects(view, ids, suspects))) suspects.add(id);
    const unreported = [...suspects]
      .flatMap((id) => view.get('dataset', id) ?? [])
      .filter((one) => !one.deleted && !one.purged && !isSuspect(one) && !this.warned.has(`${account}/${one.job}`));
    if (unreported.length > 0) {
      const notification = buildDerivedWarningNotification(view, unreported);
      if (!view.get('notification', notification.id ?? '')) await this.deps.notifications.send(account, notification);
    }
    return suspects;
  }

  /** Whether a warning or a mark names the record. Another run's outcome may have replaced that of the volunteer. */
  private isOrigin(view: AccountView, id: string): boolean {
    const volunteer = this.warned.get(`${view.account}/${id}`);
    if (volunteer !== undefined) return view.get('job', id)?.outcome?.metrics?.volunteer === volunteer;
    const dataset = view.get('dataset', id);
    return dataset !== undefined && listMarks(view, dataset).some((mark) => this.marks.has(mark));
  }

  private mark(view: AccountView, ids: readonly string[]): Promise<void> {
    const datasets = ids.flatMap((id) => view.get('dataset', id) ?? []);
    return this.marks.addDatasets(view, datasets, this.deps.isLocalOnly(view.account) ? 'local' : 'shared');
  }

  private async tag(view: AccountView, ids: readonly string[], signal: AbortSignal): Promise<void> {
    for (let first = 0; first < ids.length; first += ITEMS_PER_APPEND) {
      signal.throwIfAborted();
      if (this.yielder.isDue()) await this.yielder.pause();
      const batch = ids.slice(first, first + ITEMS_PER_APPEND);
      await this.mark(view, batch);
      if (buildTagDrafts(view, batch).length > 0)
        await this.deps.accountLog.append(view.account, (now) => buildTagDrafts(now, batch));
    }
  }
}

function buildTagDrafts(view: AccountView, ids: readonly string[]): DraftLogEntry[] {
  return ids.flatMap((id) => {
    const item = findHistoryItem(view, id);
    if (item === undefined || isSuspect(item)) return [];
    // The history panel shows only the first few tags. A user's tag is never dropped to make space.
    const tags = [SUSPECT_TAG, ...(item.tags ?? [])];
    return tagListSchema.safeParse(tags).success
      ? { type: `${getHistoryItemKind(item)}.updated`, payload: { id, tags } }
      : [];
  });
}
