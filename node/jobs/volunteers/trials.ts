/**
 * A trial is a run on a volunteer whose result is only compared: a probe, the repetition of a job that has differed, or
 * the volunteer's side of a check that this node runs beside it. runs.ts supervises it like any other run. No job
 * depends on a trial, so none is stored.
 */

import type { JobRecord } from '../../../protocol/account/records.js';
import type { VolunteerRunRef } from '../../../protocol/calls/volunteer.js';
import { GroupedSet } from '../../../protocol/runtime/grouped-set.js';
import type { BackgroundTasks } from '../../../protocol/runtime/lifecycle.js';
import { getExponentialDelayMs } from '../../../protocol/runtime/waiting/backoff.js';
import { raceWithAbortSignal } from '../../../protocol/runtime/waiting/deadline.js';
import { createDeferred } from '../../../protocol/runtime/waiting/deferred.js';
import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import type { JobPoolSide } from '../lending/job-side.js';
import type { VolunteerRun } from '../queue/queue.js';
import type { TrackedJob } from '../queue/tracked.js';
import type { ComparedRun } from '../rules/result-comparison.js';
import { buildVolunteerOffer, type OfferedJob, type VolunteerOffer } from './assignment.js';
import type { VolunteerClient, VolunteerPresence } from './presence.js';

/** How long a trial waits for free cores, which no other job gets meanwhile. */
const START_MS_MAX = 24 * 3_600_000;
const OFFER_BACKOFF = { firstMs: 50, mostMs: 2000 };
/** A volunteer may reject a tool while it is still looking at it. */
const REJECTIONS_MAX = 6;

export interface VolunteerTrial extends VolunteerRunRef {
  readonly run: VolunteerRun;
  readonly record: Pick<JobRecord, 'id' | 'outputs'>;
  /** The user's job, whose owners' rules apply. Undefined for a probe. */
  readonly item: TrackedJob | undefined;
  readonly ended: Promise<void>;
  /** Undefined after the end if the volunteer has not delivered one. */
  result: ComparedRun | undefined;
  isOpen(): boolean;
  release(): void;
}

export interface VolunteerTrialsDeps {
  side: JobPoolSide;
  presence: VolunteerPresence;
  background: BackgroundTasks;
  client: Pick<VolunteerClient, 'probe' | 'assign'>;
  /** Returns why the job must not be sent to a volunteer now. */
  whyNotDeliver(item: TrackedJob): Promise<string | undefined>;
}

export class VolunteerTrials {
  readonly accepted = new Listeners<VolunteerTrial>();
  readonly released = new Listeners<VolunteerTrial>();
  private readonly trials = new GroupedSet<VolunteerTrial>();

  constructor(private readonly deps: VolunteerTrialsDeps) {}

  /** Lists the open trials of one volunteer, or of all. */
  list(peer?: string): VolunteerTrial[] {
    return [...(peer === undefined ? this.trials.all() : this.trials.of(peer))];
  }

  /** Awaits a run that the volunteer already has. */
  adopt(fields: Pick<VolunteerTrial, 'attempt' | 'run' | 'record' | 'item'>): VolunteerTrial {
    const trial = this.open(fields);
    this.accepted.tell(trial);
    return trial;
  }

  /** Has the volunteer run a job as soon as it has the cores. Returns its result, if it delivers one. */
  async run(
    peer: string,
    job: OfferedJob & Pick<VolunteerTrial, 'attempt' | 'item'> & { name: string },
    signal: AbortSignal,
  ): Promise<ComparedRun | undefined> {
    const { side, presence } = this.deps;
    const { attempt, item, name } = job;
    const volunteer = presence.get(peer);
    const offer = volunteer && (await buildVolunteerOffer(side, { ...volunteer, name }, job));
    if (volunteer === undefined || offer === undefined || 'refusal' in offer) return undefined;
    const trial = this.open({ attempt, item, run: offer.run, record: job.records.job });
    this.offer(trial, offer);
    await raceWithAbortSignal(trial.ended, signal).finally(() => trial.release());
    return trial.result;
  }

  /** Repeats the offer until the volunteer accepts it, or else ends the trial. */
  private offer(trial: VolunteerTrial, { kind, assignment }: VolunteerOffer): void {
    const { side, presence, client, background, whyNotDeliver } = this.deps;
    const { item, run, attempt } = trial;
    const deadline = side.clock.monotonic() + START_MS_MAX;
    const send = async (signal: AbortSignal) => {
      const lack = await client.probe(run.peer, kind, signal);
      if (lack === undefined && item !== undefined && (await whyNotDeliver(item)) !== undefined) trial.release();
      return lack ?? (trial.isOpen() ? client.assign(run.peer, { ...assignment, attempt }, signal) : undefined);
    };
    let [tries, rejections] = [0, 0];
    background.repeat('offering a trial to a volunteer', {
      clock: side.clock,
      pass: async (signal) => {
        if (rejections > REJECTIONS_MAX || side.clock.monotonic() > deadline) trial.release();
        if (!trial.isOpen()) return 'done';
        const refusal = await send(signal).catch(() => ({ of: 'node' }));
        if (refusal !== undefined) {
          if (refusal.of !== 'busy' || presence.get(run.peer)?.report.pause !== undefined) rejections += 1;
          return getExponentialDelayMs(tries++, OFFER_BACKOFF);
        }
        // The wait for cores is no part of the run.
        run.startedAt = side.clock.now();
        this.accepted.tell(trial);
        return 'done';
      },
    });
  }

  private open(fields: Pick<VolunteerTrial, 'attempt' | 'run' | 'record' | 'item'>): VolunteerTrial {
    const { ended, end } = createDeferred();
    const trial: VolunteerTrial = {
      ...fields,
      job: fields.record.id,
      ended,
      result: undefined,
      isOpen: () => this.trials.has(trial),
      release: () => {
        if (this.trials.delete(trial)) this.released.tell(trial);
        end();
      },
    };
    this.trials.add(trial, fields.run.peer);
    return trial;
  }
}
