/** Holds back the jobs whose tool, programs or reference data this node lacks, and wakes them when that changes. */

import { createDraftEntry } from '../../../../protocol/account/entries.js';
import {
  getRequiredTool,
  hasProvisionalDigest,
  type RequiredDataTableRow,
  type ToolOrDataRequirement,
} from '../../../../protocol/account/needs.js';
import type { AccountView, JobRecord } from '../../../../protocol/account/records.js';
import type { AccountLog } from '../../../../protocol/log/account-log.js';
import type { Clock } from '../../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../../protocol/runtime/errors.js';
import type { BackgroundTasks } from '../../../../protocol/runtime/lifecycle.js';
import type { MissingToolOrReferenceData, ToolAndDataRequirementChecker } from '../../../toolbox/capabilities.js';
import { getSelectedTableRows } from '../../../toolbox/data-tables/used-lines.js';
import type { TrackedJob } from '../../queue/tracked.js';
import { type DatatypeConversionDeps, findJobTool } from '../../submit/conversions.js';

export interface JobsAwaitingToolsOrDataDeps extends Pick<DatatypeConversionDeps, 'toolbox' | 'tables'> {
  capabilities?: ToolAndDataRequirementChecker | undefined;
  log: Pick<AccountLog, 'append'>;
  clock: Clock;
  background: BackgroundTasks;
}

const asNeed = (line: RequiredDataTableRow): ToolOrDataRequirement => ({ kind: 'reference', ...line });

export class JobsAwaitingToolsOrData {
  /**
   * Jobs that wait only for a missing tool, program or reference data, each with a function that stops watching for it.
   */
  readonly waiting = new Map<TrackedJob, () => void>();
  private readonly completing = new WeakSet<TrackedJob>();

  constructor(private readonly deps: JobsAwaitingToolsOrDataDeps) {}

  lackOf(view: AccountView, job: JobRecord): MissingToolOrReferenceData | undefined {
    const { capabilities } = this.deps;
    if (capabilities === undefined) return undefined;
    const findTool = () => findJobTool(this.deps, view, job);
    const lack = capabilities.firstLack([getRequiredTool(job)], findTool);
    return lack ?? capabilities.firstLack(job.references?.map(asNeed) ?? this.unrecordedLines(view, job));
  }

  /**
   * Derives the required data table rows from the parameters, for jobs that an earlier release recorded without them.
   */
  unrecordedLines(view: AccountView, job: JobRecord): ToolOrDataRequirement[] {
    const tool = job.references || job.outcome ? undefined : findJobTool(this.deps, view, job);
    return tool ? getSelectedTableRows(tool, job.params, this.deps.tables).map(asNeed) : [];
  }

  wait(item: TrackedJob, lack: MissingToolOrReferenceData, wake: () => void): void {
    const release = this.deps.capabilities?.watch(lack, wake);
    if (release) this.waiting.set(item, release);
  }

  leave(item: TrackedJob): void {
    this.waiting.get(item)?.();
    this.waiting.delete(item);
  }

  /**
   * Replaces a job's node-local reference data digests with content hashes once known, so that other nodes can run it.
   */
  completeDigests(item: TrackedJob, job: JobRecord | undefined): void {
    const { capabilities, background, clock, log } = this.deps;
    const before = job?.references;
    if (!capabilities || !before?.some(hasProvisionalDigest) || item.note.loan || this.completing.has(item)) return;
    this.completing.add(item);
    background.retry('recording the digests of reference data', {
      clock,
      details: { job: item.job },
      attempt: async (signal) => {
        const references = await Promise.all(before.map((one) => capabilities.references.complete(one, signal)));
        if (references.every((one, index) => one === before[index])) return;
        await log
          .append(item.account, () => [createDraftEntry('job.pinned', { id: item.job, references })])
          .catch((error: unknown) => {
            if (!isDomainError(error, 'log/not-home')) throw error;
          });
      },
    });
  }
}
