/**
 * The administrator's summary on the /node page and in `status --watch`. It is polled every few seconds, so it loads no
 * accounts or file lists.
 */

import { pluralise } from '../../protocol/runtime/text/amounts.js';
import type { JobStateChange } from '../jobs/dispatch/tracker.js';
import { phaseToJobState, type TrackedJob } from '../jobs/queue/tracked.js';
import { judgeStop } from '../network/away/command.js';
import type { NodeOptions } from '../options.js';
import {
  findNodeHealthIssues,
  formatHealthSummary,
  type LocalNodeHealthCheckFacts,
  type NodeHealthIssue,
} from './health.js';
import type { NodeStatusReport } from './node-status.js';
import { SETTINGS_FORM_OPTIONS } from './settings-form.js';
import { describeVolunteers, type VolunteerOverview, type VolunteerSource } from './volunteers.js';

/** The options that administrators can change on the /node page. */
export const WEB_EDITABLE_OPTIONS = ['replication.paused', ...SETTINGS_FORM_OPTIONS] as const;

const STANDALONE_STOP = { may: true, say: 'Yes. The node keeps its data and resumes at the next start.' };

export interface NodeAdminOverviewServiceDeps {
  report: () => NodeStatusReport;
  jobs: { all(): Iterable<TrackedJob>; onChange(listener: (change: JobStateChange) => void): unknown };
  volunteers?: VolunteerSource;
  facts: () => Omit<LocalNodeHealthCheckFacts, 'minFreeBytes' | 'hasHours'>;
  options: Pick<NodeOptions, (typeof WEB_EDITABLE_OPTIONS)[number] | 'storage.minFreeBytes'>;
}

export interface NodeAdminOverviewReport {
  health: { say: string; concerns: NodeHealthIssue[] };
  /** Whether the machine can be switched off (`may`), with an explanation (`say`). */
  stop: { may: boolean; say: string };
  /** Job counts by state. `ok` and `error` are totals since the node started. */
  jobs: Record<'waiting' | 'paused' | 'queued' | 'running' | 'ok' | 'error', number>;
  /** Current values of the options that administrators can change on the /node page. */
  switches: Record<string, unknown>;
  /** Absent if no volunteer is enrolled. */
  volunteers?: VolunteerOverview;
  /** Absent if the node has one storage folder. */
  storage?: NodeStatusReport['storage'];
}

export class NodeAdminOverviewService {
  private readonly ended = { ok: 0, error: 0 };

  constructor(private readonly deps: NodeAdminOverviewServiceDeps) {
    deps.jobs.onChange(({ state }) => {
      if (state === 'ok' || state === 'error') this.ended[state] += 1;
    });
  }

  report(): NodeAdminOverviewReport {
    const { options } = this.deps;
    const report = this.deps.report();
    const concerns = findNodeHealthIssues(report, {
      minFreeBytes: options['storage.minFreeBytes'],
      hasHours: options['replication.hours'] !== null,
      ...this.deps.facts(),
    });
    const jobs = { waiting: 0, paused: 0, queued: 0, running: 0, ...this.ended };
    for (const { phase, lender, transfer } of this.deps.jobs.all()) {
      if (transfer) continue;
      const state = phaseToJobState(phase, lender);
      jobs[state === 'new' ? 'waiting' : state] += 1;
    }
    const { may, say } = report.network === null ? STANDALONE_STOP : judgeStop(report.risk);
    const running = ` Still running: ${pluralise(jobs.running, 'job')}. Jobs on this machine would be restarted.`;
    const volunteers = this.deps.volunteers && describeVolunteers(this.deps.volunteers);
    return {
      health: { say: formatHealthSummary(concerns), concerns },
      stop: { may, say: jobs.running === 0 ? say : say + running },
      jobs,
      switches: Object.fromEntries(WEB_EDITABLE_OPTIONS.map((name) => [name, options[name]])),
      ...(volunteers && { volunteers }),
      ...(report.storage && { storage: report.storage }),
    };
  }
}
