/** Remembers whose results each volunteer made without a check, and tells those users if it turns out to be faulty. */

import type { AccountView, DatasetRecord } from '../../../protocol/account/records.js';
import { getHistoryItemNumber } from '../../../protocol/account/records.js';
import { WARNED_JOBS_PER_CALL_MAX } from '../../../protocol/calls/account.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { deleteRows, keyRangeForId } from '../../../protocol/runtime/store/delete-rows.js';
import { type KeyValueStore, type KeyValueWriteOp, parseStoredJson } from '../../../protocol/runtime/store/store.js';
import { pluralise } from '../../../protocol/runtime/text/amounts.js';
import { getExponentialDelayMs } from '../../../protocol/runtime/waiting/backoff.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import type { NewNotification } from '../../accounts/notifications/notifications.js';
import { SUSPECT_RESULTS_PATH, SUSPECT_TAG } from '../../data/provenance/suspect-tag.js';
import { JOB_DB_NAMESPACES } from '../namespaces.js';
import type { VolunteerRun } from '../queue/queue.js';
import type { RunMachine } from '../rules/result-comparison.js';
import type { VolunteerRecord, VolunteerRegistry } from './registry.js';

const DAY_MS = 24 * 3_600_000;
/** How long an unchecked result is remembered. */
const REMEMBERED_MS = 180 * DAY_MS;
/** The delay before another attempt to reach a user's home node. */
const RETRY_BACKOFF = { firstMs: 5000, mostMs: 600_000 };
const LISTED_DATASETS_MAX = 20;

interface UncheckedResult {
  account: string;
  at: number;
  /** What a later check needs. Absent up to 0.5.0. */
  run?: (RunMachine & Pick<VolunteerRun, 'tool' | 'inputsDigest'>) | undefined;
  /** Set once an audit has found that its owner must be warned. */
  isSuspect?: true | undefined;
}

export type AcceptedResult = UncheckedResult & { job: string };

export interface SuspectJob extends Pick<AcceptedResult, 'account' | 'at' | 'job'> {
  volunteer: string;
  /** False while the owner's home node has not been reached. */
  isOwnerWarned: boolean;
}

export interface ResultWarning {
  account: string;
  volunteer: string;
  jobs: string[];
}

export interface ResultWarningsDeps {
  registry: VolunteerRegistry;
  store: Pick<KeyValueStore, 'iterate' | 'commit'>;
  /** Notifies the user, on this node or through the account's home. Rejects if that is not possible now. */
  send(warning: ResultWarning): Promise<void>;
  clock: Clock;
  logger: Logger;
}

export function buildUncheckedResultRow(
  peer: string,
  { job, account }: { job: string; account: string },
  at: number,
  run?: UncheckedResult['run'],
): KeyValueWriteOp {
  return { ns: JOB_DB_NAMESPACES.unchecked, key: `${peer}/${job}`, value: JSON.stringify({ account, at, run }) };
}

export class ResultWarnings implements LifecycleService {
  private readonly background: BackgroundTasks;

  constructor(private readonly deps: ResultWarningsDeps) {
    this.background = new BackgroundTasks({ log: deps.logger });
  }

  async start(): Promise<void> {
    const { registry, clock } = this.deps;
    let misses = 0;
    this.background.repeat("warning of a faulty volunteer's results", {
      clock,
      wakeOn: [(wake) => registry.changes.add((volunteer) => isWarningDue(volunteer) && wake())],
      pass: async () => {
        const oldest = clock.now() - REMEMBERED_MS;
        await this.forget(({ at }) => at < oldest);
        for (const volunteer of registry.list()) if (isWarningDue(volunteer)) await this.warnOwners(volunteer);
        misses = registry.list().some(isWarningDue) ? misses + 1 : 0;
        return misses > 0 ? getExponentialDelayMs(misses - 1, RETRY_BACKOFF) : DAY_MS;
      },
    });
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  erase(account: string): Promise<void> {
    return this.forget((result) => result.account === account);
  }

  /** Yields a machine's results on which no audit has decided. */
  async *listUnchecked(peer: string): AsyncIterable<AcceptedResult> {
    for await (const result of iterateResults(this.deps.store, JOB_DB_NAMESPACES.unchecked, peer))
      if (!result.isSuspect) yield result;
  }

  /** Forgets a result that an audit has confirmed, or has its owner warned. */
  async settle(peer: string, { job, account, at }: AcceptedResult, verdict: 'confirmed' | 'suspect'): Promise<void> {
    const { store, registry } = this.deps;
    const { ns, key } = buildUncheckedResultRow(peer, { job, account }, at);
    if (verdict === 'confirmed') return store.commit([{ ns, key, delete: true }]);
    // The row is gone if the account was erased or its owner has been warned meanwhile.
    for await (const _ of store.iterate(ns, { gte: key, lt: `${key}~` }))
      await registry.update(peer, () => ({ hasSuspectResults: true }), [
        { ns, key, value: JSON.stringify({ account, at, isSuspect: true }) },
      ]);
  }

  private async forget(matches: (result: UncheckedResult) => boolean): Promise<void> {
    for (const ns of [JOB_DB_NAMESPACES.unchecked, JOB_DB_NAMESPACES.reported])
      await deleteRows(this.deps.store, ns, {}, (_key, row) => matches(JSON.parse(row)));
  }

  private async warnOwners(volunteer: VolunteerRecord): Promise<void> {
    const { store, registry, send, logger } = this.deps;
    const { peer, name } = volunteer;
    const owners = new Map<string, AcceptedResult[]>();
    for await (const result of iterateResults(store, JOB_DB_NAMESPACES.unchecked, peer)) {
      if (!volunteer.owesWarnings && !result.isSuspect) continue;
      if (owners.get(result.account)?.push(result) === undefined) owners.set(result.account, [result]);
    }
    let isComplete = true;
    for (const [account, all] of owners) {
      try {
        for (let first = 0; first < all.length; first += WARNED_JOBS_PER_CALL_MAX) {
          const results = all.slice(first, first + WARNED_JOBS_PER_CALL_MAX);
          await send({ account, volunteer: name, jobs: results.map(({ job }) => job) });
          await store.commit(
            results.flatMap((result): KeyValueWriteOp[] => {
              const row = buildUncheckedResultRow(peer, result, result.at);
              return [
                { ns: row.ns, key: row.key, delete: true },
                { ...row, ns: JOB_DB_NAMESPACES.reported },
              ];
            }),
          );
        }
      } catch (err) {
        logger.warn(
          { account, volunteer: name, err },
          "failed to warn a user of a faulty volunteer's results, will retry",
        );
        isComplete = false;
      }
    }
    // A record that has changed meanwhile may stand for a further result, and has woken the loop again.
    if (isComplete)
      await registry.update(peer, (now) =>
        now === volunteer ? { owesWarnings: false, hasSuspectResults: false } : {},
      );
  }
}

function isWarningDue({ owesWarnings, hasSuspectResults }: VolunteerRecord): boolean {
  return owesWarnings === true || hasSuspectResults === true;
}

async function* iterateResults(
  store: Pick<KeyValueStore, 'iterate'>,
  ns: string,
  peer: string,
): AsyncIterable<AcceptedResult> {
  for await (const [key, bytes] of store.iterate(ns, keyRangeForId(peer))) {
    yield { account: '', at: 0, ...parseStoredJson<UncheckedResult>(bytes), job: key.slice(peer.length + 1) };
  }
}

/** Lists the unchecked jobs of the volunteers that have turned out to be faulty, oldest first. */
export async function listSuspectJobs(
  store: Pick<KeyValueStore, 'iterate'>,
  volunteers: readonly VolunteerRecord[],
): Promise<SuspectJob[]> {
  const { unchecked, reported } = JOB_DB_NAMESPACES;
  const jobs = new Map<string, SuspectJob>();
  for (const { peer, name: volunteer, owesWarnings } of volunteers) {
    for (const ns of [unchecked, reported]) {
      for await (const { job, account, at, isSuspect } of iterateResults(store, ns, peer))
        if (ns === reported || owesWarnings || isSuspect)
          jobs.set(job, { job, account, at, volunteer, isOwnerWarned: ns === reported });
    }
  }
  return [...jobs.values()].sort((a, b) => a.at - b.at);
}

/** Builds the notification for the owner of the jobs. Its id makes a repeated warning harmless. */
export function buildResultWarningNotification(view: AccountView, { volunteer, jobs }: ResultWarning): NewNotification {
  const lines = jobs.map((id) => {
    const job = view.get('job', id);
    const outputs = Object.values(job?.outputs ?? {}).flatMap((output) => view.get('dataset', output) ?? []);
    return `- Job ${id}${describePlace(view, job?.history, outputs)}`;
  });
  const cause =
    `The volunteer's computer "${volunteer}" turned out to be faulty. ` +
    `It had run ${pluralise(jobs.length, 'job')} of yours that no check has confirmed.`;
  return buildNotification(
    deriveEntityId(view.account, 'volunteer warning', ...jobs),
    'Some of your results may be wrong',
    cause,
    lines,
  );
}

/** Builds the notification for the owner of copies and later results. It names no machine and no other user. */
export function buildDerivedWarningNotification(
  view: AccountView,
  datasets: readonly DatasetRecord[],
): NewNotification {
  const lines = datasets.slice(0, LISTED_DATASETS_MAX).map((dataset) => {
    const what = dataset.copiedFrom === undefined && dataset.job !== undefined ? `Job ${dataset.job}` : 'A copy';
    return `- ${what}${describePlace(view, dataset.history, [dataset])}`;
  });
  if (datasets.length > lines.length) lines.push(`- and ${datasets.length - lines.length} more`);
  const cause = `You have ${pluralise(datasets.length, 'dataset')} copied or computed from the results of a volunteer's computer that turned out to be faulty.`;
  const id = deriveEntityId(
    view.account,
    'derived warning',
    datasets
      .map((one) => one.id)
      .sort()
      .join(),
  );
  return buildNotification(id, 'Some of your datasets come from results that may be wrong', cause, lines);
}

function describePlace(view: AccountView, history: string | undefined, datasets: readonly DatasetRecord[]): string {
  // The message is Markdown, and an imported history was named by another user.
  const name = view
    .get('history', history ?? '')
    ?.name.slice(0, 60)
    .replace(/\s/g, ' ')
    .replace(/[\\`*_[\]<]/g, '\\$&');
  const items = datasets.length > 0 ? `, item ${datasets.slice(0, 5).map(getHistoryItemNumber).join(', ')}` : '';
  return name === undefined ? '' : ` in the history "${name}"${items}`;
}

function buildNotification(id: string, subject: string, cause: string, lines: readonly string[]): NewNotification {
  const advice = `The affected items have the tag ${SUSPECT_TAG}. [See the jobs and run them again](${SUSPECT_RESULTS_PATH}).`;
  const message = [cause, advice, lines.join('\n')].join('\n\n');
  return { id, source: 'galaxy', variant: 'urgent', category: 'message', content: { subject, message } };
}
