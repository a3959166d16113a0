/**
 * Ends jobs that nobody waits for any more: all that they were to make was deleted, or their owner was. What is purged,
 * and accounts, it sees in the log, whichever way that came. What can be undeleted it is told of: a script that only sets
 * `deleted` may take it back, and finds the job as it was, as in Galaxy.
 */

import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import type { AccountLog, Applied, LeaseSource } from '../../../protocol/log/account-log.js';
import { Background, type Part } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { Slices } from '../../../protocol/runtime/slices.js';
import { jobsMaking } from '../../data/collections/places.js';
import type { Gone } from '../../data/datasets/deletion-listener.js';
import { itemsIn } from '../../data/histories/item-walk.js';
import type { JobService } from '../job.js';

export interface UnwantedJobsDeps {
  log: Pick<AccountLog, 'onApplied' | 'view'>;
  leases: LeaseSource;
  jobs: Pick<JobService, 'cancel'>;
  logger: Logger;
}

const ENDING = 'ending jobs whose outputs were deleted';

export class UnwantedJobs implements Part {
  private readonly background: Background;
  private unsubscribe: (() => void) | undefined;

  constructor(private readonly deps: UnwantedJobsDeps) {
    this.background = new Background({ log: deps.logger });
  }

  async start(): Promise<void> {
    this.unsubscribe = this.deps.log.onApplied(({ account, entries }) =>
      this.deleted(account, entries.flatMap(goneBy)),
    );
  }

  async stop(): Promise<void> {
    this.unsubscribe?.();
    this.unsubscribe = undefined;
    await this.background.stop();
  }

  /** Somebody deleted these, and does not want what is being made. */
  deleted(account: string, items: readonly Gone[]): void {
    // Only its home decides about a job.
    if (items.length === 0 || this.deps.leases.current(account) === undefined) return;
    this.background.run(ENDING, async () => {
      const view = await this.deps.log.view(account);
      const slices = new Slices(ENDING);
      const jobs = new Set<string>();
      await slices.each(items, (item) => {
        for (const job of jobsBehind(view, item)) jobs.add(job);
      });
      for (const id of jobs) {
        if (slices.isDue()) await slices.pause();
        const job = view.get('job', id);
        const reason = job && whyUnwanted(view, job);
        if (reason !== undefined) await this.deps.jobs.cancel(account, id, reason);
      }
    });
  }
}

function goneBy({ type, payload }: Applied['entries'][number]): Gone[] {
  const id = String(payload.id);
  if (type === 'dataset.purged') return [{ kind: 'dataset', id }];
  if (type === 'history.purged') return [{ kind: 'history', id }];
  return type === 'account.updated' && payload.deleted === true ? [{ kind: 'account', id }] : [];
}

/** Jobs that were to make it. */
function jobsBehind(view: AccountView, { kind, id }: Gone): string[] {
  switch (kind) {
    case 'dataset': {
      const job = view.get('dataset', id)?.job;
      return job === undefined ? [] : [job];
    }
    case 'collection': {
      const collection = view.get('collection', id);
      return collection === undefined ? [] : [...jobsMaking(view, collection)];
    }
    case 'history':
      return [...itemsIn(view, id, 'collection')].flatMap((collection) => [...jobsMaking(view, collection)]);
    case 'account':
      return view.openJobs().map(({ id: job }) => job);
  }
}

/** Why nobody waits for the job; undefined when it has ended, or somebody does. */
export function whyUnwanted(view: AccountView, job: JobRecord): string | undefined {
  if (job.outcome || job.cancelled) return undefined;
  if (view.get('account', view.account)?.deleted) return 'The account was deleted.';
  const isWanted = (item: { deleted?: boolean; purged?: boolean; history: string } | undefined) =>
    item !== undefined && !item.deleted && !item.purged && !view.get('history', item.history)?.purged;
  const collections = Object.values(job.outputCollections ?? {}).map((id) => view.get('collection', id));
  if (collections.some(isWanted)) return undefined;
  if (Object.values(job.outputs).some((id) => isWanted(view.get('dataset', id)))) return undefined;
  // A copy of what is not there yet waits for the same job.
  if (view.madeBy(job.id).some((id) => isWanted(view.get('dataset', id)))) return undefined;
  return 'All its outputs were deleted.';
}
