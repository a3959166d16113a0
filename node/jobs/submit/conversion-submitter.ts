/** Submits the conversions that a job waits for, as jobs of the same account. Which those are is decided in conversions.ts. */

import type { AccountView } from '../../../protocol/account/records.js';
import type { AccountLog, LeaseSource } from '../../../protocol/log/account-log.js';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import type { Background } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { Place } from '../dispatch/placement.js';
import { outcomeEpoch, withStandIn } from '../handover/guest-jobs.js';
import type { JobNote, JobQueue } from '../queue/queue.js';
import type { TrackedJob } from '../tracked.js';
import { type ConversionDeps, planConversion } from './conversions.js';
import { withNewAccess } from './new-access.js';

export interface ConversionSubmitterDeps extends Pick<ConversionDeps, 'toolbox'> {
  keeper: {
    accepting?: Set<readonly JobNote[]>;
    placeOf(item: TrackedJob, view: AccountView): Place;
    track(note: JobNote, record: undefined): TrackedJob;
    consider(item: TrackedJob, view: AccountView): void;
    wake(jobs: Iterable<string>): void;
  };
  queue: Pick<JobQueue<TrackedJob>, 'nextOrder' | 'record'>;
  log: Pick<AccountLog, 'append'>;
  leases: Pick<LeaseSource, 'current'>;
  clock: Clock;
  logger: Logger;
  background: Background;
}

/** Conversions that one write begins; a job may need many more for its inputs. */
const CONVERSIONS_AT_ONCE = 200;

export class ConversionSubmitter {
  /** Jobs whose conversions are being submitted. */
  private readonly converting = new Set<string>();

  constructor(
    private readonly deps: ConversionSubmitterDeps,
    /** `executor`: PeerId of this node. `retryMaxMs`: the pause after a write that failed. */
    private readonly options: { executor: string; retryMaxMs: number },
  ) {}

  /** Who asks for the same twice finds it there. */
  submitFor(item: TrackedJob): void {
    if (this.converting.has(item.job)) return;
    this.converting.add(item.job);
    const { log, clock, queue, background, logger, leases, keeper } = this.deps;
    background.run('starting a conversion', async (signal) => {
      let notes: JobNote[] = [];
      try {
        const { view } = await log.append(item.account, (before) => {
          const place = keeper.placeOf(item, before);
          const wanting = before.get('job', item.job);
          const wanted = wanting && place.in === 'waiting' ? (place.convert ?? []) : [];
          const epoch = outcomeEpoch(leases.current(item.account)) ?? 0;
          const now = Math.max(clock.now(), wanting?.createdAt ?? 0);
          // The rest of a long list follows when the job is looked at again.
          const jobs = new Map(wanted.slice(0, CONVERSIONS_AT_ONCE).map((one) => [one.job, one]));
          const hids = new Map<string, number>();
          const planned = [...jobs.values()].map((one) => {
            const { history } = one.source.record;
            const hid = hids.get(history) ?? before.nextHid(history);
            hids.set(history, hid + 1);
            return planConversion(one, this.deps, hid, now, this.options.executor);
          });
          notes = planned.map(({ submitted: { job }, fetch }) => {
            const note = { account: item.account, job, order: queue.nextOrder(), epoch, forgiven: 0 };
            return fetch ? { ...note, fetch } : note;
          });
          keeper.accepting?.add(notes);
          const drafts = withNewAccess(
            before,
            planned.flatMap(({ drafts }) => withStandIn(leases.current(item.account), drafts)),
          );
          return { drafts, also: notes.map((note) => queue.record(note)) };
        });
        for (const note of notes) keeper.consider(keeper.track(note, undefined), view);
      } catch (error) {
        signal.throwIfAborted();
        // Whoever is home next begins it.
        if (isDomainError(error, 'log/not-home')) return;
        logger.info({ job: item.job, err: error }, 'a conversion could not be started yet');
        await sleep(clock, this.options.retryMaxMs, signal);
      } finally {
        keeper.accepting?.delete(notes);
        this.converting.delete(item.job);
      }
      keeper.wake([item.job]);
    });
  }
}
