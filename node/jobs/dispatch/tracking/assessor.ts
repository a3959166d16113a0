/** Applies the scheduling decision (../placement.ts) to this node's files, tools and other jobs. */

import type { AccountView, JobRecord } from '../../../../protocol/account/records.js';
import { hasControlledCopies, refreshCopyControls } from '../../../data/sharing/copy-control.js';
import type { TrackedJob } from '../../queue/tracked.js';
import { findClosedInput } from '../../rules/job-inputs.js';
import { getLentJobAccountView } from '../../rules/loan.js';
import { getRequiredConversions } from '../../submit/conversions.js';
import { decideJobScheduling, type JobSchedulingDecision } from '../placement.js';
import type { JobTracker, JobTrackerDeps } from '../tracker.js';

export class JobAssessor {
  constructor(
    private readonly deps: JobTrackerDeps,
    private readonly tracker: Pick<JobTracker, 'table' | 'needs' | 'searches' | 'isHome' | 'recomputer'>,
    private readonly options: { executor: string },
  ) {}

  /** Adds the blobs that the job reads to `needed`. */
  placeOf(
    item: TrackedJob,
    view: AccountView,
    record: JobRecord | undefined,
    needed?: Set<string>,
  ): JobSchedulingDecision {
    return decideJobScheduling(item, record, view, {
      peerId: this.options.executor,
      isHome: item.note.loan !== undefined || this.tracker.isHome(item.account),
      hasBlob: (blob) => {
        needed?.add(blob);
        return this.deps.blobs.has(blob);
      },
      isExpression: ({ tool, toolVersion }) => this.deps.toolbox.tool(tool, toolVersion)?.action === 'expression',
      isExport: ({ tool, toolVersion }) => this.deps.toolbox.tool(tool, toolVersion)?.action === 'export',
      seeksResult: (job) => this.tracker.searches?.isDue(item, job) === true,
      isPaused: (upstream) => this.tracker.table.get(upstream)?.phase === 'paused',
      whyPaused: (upstream) => this.tracker.table.get(upstream)?.reason,
      // A lent job's inputs were refreshed by its home node.
      isOutdated: (dataset) => item.note.loan === undefined && this.deps.refresher?.isOutdated(view, dataset) === true,
      recomputer: item.note.loan === undefined ? this.tracker.recomputer : undefined,
      lackOf: (job) => this.tracker.needs.lackOf(view, job),
      conversions: (job) => {
        const { toolbox, blobs, tables, programs, capabilities } = this.deps;
        // Do not reject a datatype converter whose programs are missing: its job waits for them like any other job.
        return getRequiredConversions(
          { toolbox, blobs, tables, programs: capabilities ? undefined : programs },
          view,
          job,
        );
      },
    });
  }

  /** Returns false if an input file is damaged, missing or closed. Re-evaluating the job then deals with that. */
  async verifyInputs(item: TrackedJob): Promise<boolean> {
    const { log, blobs, background } = this.deps;
    const needed = new Set<string>();
    const view = getLentJobAccountView(item.note) ?? (await log.view(item.account));
    if (hasControlledCopies(view)) {
      await refreshCopyControls(view);
      if (findClosedInput(view, view.get('job', item.job) ?? { inputs: {} })) return false;
    }
    this.placeOf(item, view, view.get('job', item.job), needed);
    let isIntact = true;
    for (const blob of needed) if ((await blobs.verify?.(blob, 'job', background.signal)) === false) isIntact = false;
    return isIntact;
  }
}
