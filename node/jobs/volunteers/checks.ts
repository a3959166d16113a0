/**
 * Checks volunteers' results by running jobs again on this node. check-policy.ts decides; this file carries that out.
 * The state of a check is in the job's queue record, so it survives a restart.
 */

import type { JobOutcome } from '../../../protocol/account/entries.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import type { Random } from '../../../protocol/runtime/random.js';
import { shrinkOutcomeToFit } from '../../data/datasets/outcome-size.js';
import type { JobManagerPartsForLending } from '../lending/job-side.js';
import type { VolunteerCheck, VolunteerRun } from '../queue/queue.js';
import type { TrackedJob } from '../queue/tracked.js';
import { getLentJobAccountView } from '../rules/loan.js';
import { type ComparedRun, compareJobResults } from '../rules/result-comparison.js';
import { type CheckVerdict, decideResultHandling, judgeDifference, updateToolState } from './check-policy.js';
import type { VolunteerRegistry } from './registry.js';
import { buildUncheckedResultRow } from './warnings.js';

/** A result that is held back for this long is checked itself. */
const HOLD_MS_MAX = 24 * 3_600_000;

export interface VolunteerChecksDeps {
  side: JobManagerPartsForLending;
  registry: VolunteerRegistry;
  blobs: Pick<BlobStore, 'read'>;
  random: Random;
  /** This node's folders, which a comparison ignores wherever they appear in an output. */
  folders(): string[];
  /** Called when held results may be decidable. */
  onChange(): void;
}

/** Identifies a tool's code for the state of its checks. */
export function getCheckedToolKey(job: { tool: string; toolVersion: string; toolCode?: string | undefined }): string {
  return JSON.stringify([job.tool, job.toolVersion, job.toolCode]);
}

export class VolunteerChecks {
  /** The jobs that this node is checking, each with its tool's key. */
  private readonly running = new Map<TrackedJob, string>();

  constructor(
    private readonly deps: VolunteerChecksDeps,
    private readonly options: { checkEvery: number },
  ) {}

  /** Finds the checks from before a restart. Returns a function that ends the observation of jobs. */
  async resume(): Promise<() => void> {
    const { keeper } = this.deps.side;
    const release = keeper.forgotten.add((item) => this.end(item));
    for (const item of [...keeper.all()].filter(({ note }) => note.check !== undefined)) {
      const tool = await this.toolOf(item);
      if (keeper.get(item.job) === item && item.note.check !== undefined) this.running.set(item, tool);
    }
    return release;
  }

  /** Accepts a result, starts its check, or returns false if it must be held back. */
  async settle(item: TrackedJob, run: VolunteerRun, result: ComparedRun): Promise<boolean> {
    const { side, registry, random } = this.deps;
    const { delegated } = side.keeper.dispatcher;
    const tool = await this.toolOf(item);
    const volunteer = registry.get(run.peer);
    if (!delegated.has(item) || item.note.volunteer?.startedAt !== run.startedAt) return true;
    if (volunteer?.standing !== 'active') {
      delegated.requeue(item, `the volunteer ${run.name} is no longer used`);
      return true;
    }
    const checks = [...this.running].map(([{ note }, key]) => ({ ...note.check, key }));
    const own = checks.filter(({ peer }) => peer === run.peer);
    const handling = decideResultHandling({
      volunteer,
      tool: registry.toolState(tool),
      running: {
        ofVolunteer: own.length > 0,
        ofTool: checks.some(({ key }) => key === tool),
        afterDifference: own.some(({ ours }) => ours !== undefined),
      },
      checkEvery: this.options.checkEvery,
      draw: random.float(),
    });
    if (handling === 'hold' && side.clock.now() - result.outcome.endedAt < HOLD_MS_MAX) {
      delegated.report(item, `ran on the volunteer ${run.name}; waiting until this node has checked an earlier result`);
      return false;
    }
    if (handling === 'accept') this.accept(item, run, result);
    else {
      this.running.set(item, tool);
      const check = { peer: run.peer, name: run.name, theirs: result };
      delegated.requeue(item, `running the job again to check the volunteer ${run.name}`, { check });
      await registry.update(run.peer, () => ({ isCheckOwed: true }));
    }
    return true;
  }

  /** Returns the outcome to record for this node's run of a checked job, or undefined if it must run once more. */
  async review(item: TrackedJob, outcome: JobOutcome): Promise<JobOutcome | undefined> {
    const { side } = this.deps;
    const check = item.note.check as VolunteerCheck;
    const own = { outcome, folders: this.deps.folders() };
    // After a crash, the first run may be found and finished a second time.
    const first = check.ours?.outcome.startedAt === outcome.startedAt ? undefined : check.ours;
    // A second run that fails has no say, but the first one's result stands.
    if (outcome.state !== 'ok')
      return first ? label({ ...first.outcome, attempt: outcome.attempt }, check, undefined) : outcome;
    const verdict = await this.judge(check.theirs, first, own).catch((err: unknown) => {
      if (!isDomainError(err)) throw err;
      side.logger.warn({ job: item.job, err }, "failed to compare a volunteer's result");
      return null;
    });
    if (verdict === undefined && side.keeper.dispatcher.delegated.mayRerun(item)) {
      const note = { ...item.note, check: { ...check, ours: own }, forgiven: item.note.forgiven + 1 };
      await side.store.commit([side.queue.record(note)]);
      item.note = note;
      return undefined;
    }
    if (verdict) await this.record(item, check, verdict);
    return label(outcome, check, verdict ?? undefined);
  }

  /** Returns undefined if the node's second run is needed. */
  private async judge(theirs: ComparedRun, first: ComparedRun | undefined, own: ComparedRun) {
    const compare = (a: ComparedRun, b: ComparedRun) =>
      compareJobResults(this.deps, a, b, this.deps.side.background.signal);
    const withOwn = await compare(theirs, own);
    if (withOwn.different.length === 0) return { is: 'passed' } as const;
    if (first === undefined) return undefined;
    return judgeDifference({
      withFirst: await compare(theirs, first),
      withSecond: withOwn,
      betweenOwn: await compare(first, own),
    });
  }

  private async record(item: TrackedJob, { peer, name }: VolunteerCheck, verdict: CheckVerdict): Promise<void> {
    const { registry, side } = this.deps;
    // The verdict has been recorded if saving the outcome failed and is being repeated.
    const key = this.running.get(item);
    if (key === undefined) return;
    const { state, isToolAtFault } = updateToolState(registry.toolState(key), verdict);
    const isProven = verdict.is === 'passed' || (verdict.is === 'inconclusive' && verdict.isPartlyConfirmed);
    const isFaulty = verdict.is === 'failed' && !isToolAtFault;
    const reason = isFaulty ? `its result of job ${item.job} differs from two runs at a node, in ${verdict.part}` : '';
    await registry.update(peer, ({ checks }) => ({
      checks: checks + 1,
      ...(isProven && { hasPassed: true, isCheckOwed: false }),
      ...(isFaulty && { standing: 'suspended', reason: reason.slice(0, 400), owesWarnings: true }),
    }));
    await registry.setToolState(key, state);
    const details = { job: item.job, tool: item.tool, volunteer: name };
    if (isFaulty) side.logger.warn({ ...details, reason }, 'suspended a volunteer');
    if (isToolAtFault) side.logger.warn(details, 'a tool gives other results on volunteers, and stays at nodes');
    this.end(item);
  }

  private accept(item: TrackedJob, { peer }: VolunteerRun, { outcome, folders }: ComparedRun): void {
    const { side, registry } = this.deps;
    // The paths may contain the name of the machine's owner.
    const commandLine = folders.reduce((line, folder) => line.replaceAll(folder, '/volunteer'), outcome.commandLine);
    const row = buildUncheckedResultRow(peer, item, side.clock.now());
    side.keeper.dispatcher.delegated.finish(
      item,
      shrinkOutcomeToFit({ ...outcome, commandLine: commandLine.slice(0, 16_384) }),
      () =>
        // A suspension may have overtaken this result.
        registry.update(peer, ({ standing }) => (standing === 'suspended' ? { owesWarnings: true } : {}), [row]),
    );
  }

  private end(item: TrackedJob): void {
    if (this.running.delete(item)) this.deps.onChange();
  }

  private async toolOf(item: TrackedJob): Promise<string> {
    const view = getLentJobAccountView(item.note) ?? (await this.deps.side.log.view(item.account));
    return getCheckedToolKey(view.get('job', item.job) ?? { tool: item.tool, toolVersion: '' });
  }
}

function label(outcome: JobOutcome, { name }: VolunteerCheck, verdict: CheckVerdict | undefined): JobOutcome {
  const metrics = { ...outcome.metrics, volunteer: name, volunteer_check: verdict?.is ?? 'inconclusive' };
  return shrinkOutcomeToFit({ ...outcome, metrics });
}
