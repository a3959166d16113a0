/** Remembers whose results each volunteer made without a check, and tells those users if it turns out to be faulty. */

import type { AccountView } from '../../../protocol/account/records.js';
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
import { JOB_DB_NAMESPACES } from '../namespaces.js';
import type { VolunteerRecord, VolunteerRegistry } from './registry.js';

const DAY_MS = 24 * 3_600_000;
/** How long an unchecked result is remembered. */
const REMEMBERED_MS = 180 * DAY_MS;
/** The delay before another attempt to reach a user's home node. */
const RETRY_BACKOFF = { firstMs: 5000, mostMs: 600_000 };

interface UncheckedResult {
  account: string;
  at: number;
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
): KeyValueWriteOp {
  return { ns: JOB_DB_NAMESPACES.unchecked, key: `${peer}/${job}`, value: JSON.stringify({ account, at }) };
}

export class ResultWarnings implements LifecycleService {
  private readonly background: BackgroundTasks;

  constructor(private readonly deps: ResultWarningsDeps) {
    this.background = new BackgroundTasks({ log: deps.logger });
  }

  async start(): Promise<void> {
    const { registry, store, clock } = this.deps;
    let misses = 0;
    this.background.repeat("warning of a faulty volunteer's results", {
      clock,
      wakeOn: [(wake) => registry.changes.add(({ owesWarnings }) => owesWarnings && wake())],
      pass: async () => {
        const oldest = clock.now() - REMEMBERED_MS;
        await deleteRows(store, JOB_DB_NAMESPACES.unchecked, {}, (_key, row) => JSON.parse(row).at < oldest);
        for (const volunteer of registry.list()) if (volunteer.owesWarnings) await this.warnOwners(volunteer);
        misses = registry.list().some(({ owesWarnings }) => owesWarnings) ? misses + 1 : 0;
        return misses > 0 ? getExponentialDelayMs(misses - 1, RETRY_BACKOFF) : DAY_MS;
      },
    });
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  erase(account: string): Promise<void> {
    return deleteRows(
      this.deps.store,
      JOB_DB_NAMESPACES.unchecked,
      {},
      (_key, row) => JSON.parse(row).account === account,
    );
  }

  private async warnOwners(volunteer: VolunteerRecord): Promise<void> {
    const { store, registry, send, logger } = this.deps;
    const { peer, name } = volunteer;
    const owners = new Map<string, string[]>();
    for await (const [key, bytes] of store.iterate(JOB_DB_NAMESPACES.unchecked, keyRangeForId(peer))) {
      const { account = '' } = parseStoredJson<UncheckedResult>(bytes) ?? {};
      owners
        .set(account, owners.get(account) ?? [])
        .get(account)
        ?.push(key.slice(peer.length + 1));
    }
    let isComplete = true;
    for (const [account, all] of owners) {
      try {
        for (let first = 0; first < all.length; first += WARNED_JOBS_PER_CALL_MAX) {
          const jobs = all.slice(first, first + WARNED_JOBS_PER_CALL_MAX);
          await send({ account, volunteer: name, jobs });
          await store.commit(
            jobs.map((job) => ({ ns: JOB_DB_NAMESPACES.unchecked, key: `${peer}/${job}`, delete: true })),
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
    if (isComplete) await registry.update(peer, (now) => (now === volunteer ? { owesWarnings: false } : {}));
  }
}

/** Builds the notification for the owner of the jobs. Its id makes a repeated warning harmless. */
export function buildResultWarningNotification(view: AccountView, { volunteer, jobs }: ResultWarning): NewNotification {
  const lines = jobs.map((id) => {
    const job = view.get('job', id);
    const numbers = Object.values(job?.outputs ?? {}).flatMap((output) => {
      const dataset = view.get('dataset', output);
      return dataset === undefined ? [] : getHistoryItemNumber(dataset);
    });
    const history = view.get('history', job?.history ?? '')?.name;
    const items = numbers.length > 0 ? `, item ${numbers.slice(0, 5).join(', ')}` : '';
    return `- Job ${id}${history === undefined ? '' : ` in the history "${history.slice(0, 60)}"${items}`}`;
  });
  const message = [
    `The volunteer's computer "${volunteer}" gave a wrong result in a check, and is no longer used. ` +
      `It had run ${pluralise(jobs.length, 'job')} of yours without a check. ` +
      'Please run them again, and also the jobs that used their outputs.',
    lines.join('\n'),
  ].join('\n\n');
  return {
    id: deriveEntityId(view.account, 'volunteer warning', ...jobs),
    source: 'galaxy',
    variant: 'urgent',
    category: 'message',
    content: { subject: 'Some of your results may be wrong', message },
  };
}
