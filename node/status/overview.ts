/**
 * What a node's administrator sees at a glance, on the page /node and in `status --watch`. It is asked every few seconds,
 * so it reads no account and no list of files.
 */
import { counted } from '../../protocol/runtime/text/amounts.js';
import type { JobChange } from '../jobs/dispatch/tracker.js';
import { stateOf, type TrackedJob } from '../jobs/tracked.js';
import type { NodeOptions } from '../options.js';
import { type Concern, concernsOf, type HealthFacts, healthText } from './health.js';
import type { NodeReport } from './node-status.js';

/** The options that the page may change. */
export const SWITCHES = [
  'replication.paused',
  'replication.maxBytesPerSecond',
  'replication.hours',
  'storage.capacityBytes',
  'jobs.slots',
] as const;

export interface OverviewDeps {
  report: () => NodeReport;
  jobs: { all(): Iterable<TrackedJob>; onChange(listener: (change: JobChange) => void): unknown };
  /** In words, what nobody else has; empty when the machine may be switched off. */
  onlyHere: () => string;
  facts: () => Omit<HealthFacts, 'minFreeBytes' | 'hasHours'>;
  options: Pick<NodeOptions, (typeof SWITCHES)[number] | 'storage.minFreeBytes'>;
}

export interface OverviewReport {
  health: { say: string; concerns: Concern[] };
  stop: { may: boolean; say: string };
  /** `ok` and `error` count since the node started. */
  jobs: Record<'waiting' | 'paused' | 'queued' | 'running' | 'ok' | 'error', number>;
  switches: Record<string, unknown>;
}

export class Overview {
  private readonly ended = { ok: 0, error: 0 };

  constructor(private readonly deps: OverviewDeps) {
    deps.jobs.onChange(({ state }) => {
      if (state === 'ok' || state === 'error') this.ended[state] += 1;
    });
  }

  report(): OverviewReport {
    const { options } = this.deps;
    const report = this.deps.report();
    const concerns = concernsOf(report, {
      minFreeBytes: options['storage.minFreeBytes'],
      hasHours: options['replication.hours'] !== null,
      ...this.deps.facts(),
    });
    const jobs = { waiting: 0, paused: 0, queued: 0, running: 0, ...this.ended };
    for (const { phase, lender } of this.deps.jobs.all()) {
      const state = stateOf(phase, lender);
      jobs[state === 'new' ? 'waiting' : state] += 1;
    }
    const { may, say } = this.stop(report.network === null);
    const running = ` Still running: ${counted(jobs.running, 'job')}. Those on this machine would begin again.`;
    return {
      health: { say: healthText(concerns), concerns },
      stop: { may, say: jobs.running === 0 ? say : say + running },
      jobs,
      switches: Object.fromEntries(SWITCHES.map((name) => [name, options[name]])),
    };
  }

  private stop(isAlone: boolean): OverviewReport['stop'] {
    if (isAlone) return { may: true, say: 'Yes. What is on its disk goes on at the next start.' };
    const left = this.deps.onlyHere();
    if (left === '') return { may: true, say: 'Yes. Others have everything that users made here.' };
    return { may: false, say: `Not yet. Only this node has ${left}.` };
  }
}
