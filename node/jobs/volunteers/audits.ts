/**
 * Checks the results that were accepted from a machine, once its result of the same tool has differed repeatedly. The
 * owners of those that differ, or that cannot be checked, are warned. A restart begins an unfinished audit again.
 */
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import { computeInputsDigest } from '../../data/datasets/same-inputs.js';
import { RepeatPostponedError } from '../dispatch/repeat-runs.js';
import type { JobPoolSide } from '../lending/job-side.js';
import { listJobInputDatasets } from '../rules/job-inputs.js';
import { type ComparedRun, compareJobResults, type RunMachine } from '../rules/result-comparison.js';
import { digestJobOptions, getCheckedToolKey, type OwedAudit, type VolunteerRegistry } from './registry.js';
import { listStableDifferences, listUnexplainedParts } from './verdicts.js';
import type { AcceptedResult, ResultWarnings } from './warnings.js';

export interface ResultAuditsDeps {
  side: JobPoolSide;
  registry: VolunteerRegistry;
  warnings: Pick<ResultWarnings, 'listUnchecked' | 'settle'>;
  blobs: Pick<BlobStore, 'read'>;
  machine(): RunMachine;
  isLeaving(): boolean;
}

/**
 * How often the job that has differed must give this node the same result again. A tool that picks one of two lines
 * earns a strike in one check of eight, and then passes this in one case of 64.
 */
const CONFIRMING_RUNS = 6;
const RETRY_MS = 1000;
/** Leaves the slots to the queue for as long as a run has waited for them. */
const POSTPONED_MS = 10 * 60_000;
/** After this time without a run, the owners are warned instead. */
const POSTPONED_MS_MAX = 24 * 3_600_000;

export class ResultAudits implements LifecycleService {
  private readonly background: BackgroundTasks;
  private current: { account: string; unwanted: AbortController } | undefined;
  /** How many confirming runs each audit has had, so that a postponement loses none. */
  private readonly confirmations = new WeakMap<OwedAudit, number>();
  /** Reset only by progress, so that a job which can never run does not hold up the others for ever. */
  private postponedSince: number | undefined;

  constructor(private readonly deps: ResultAuditsDeps) {
    this.background = new BackgroundTasks({ log: deps.side.logger });
  }

  async start(): Promise<void> {
    const { registry, side } = this.deps;
    const listOwed = () => registry.list().flatMap(({ peer, audits = [] }) => audits.map((audit) => ({ peer, audit })));
    this.background.repeat("checking a volunteer's accepted results", {
      clock: side.clock,
      wakeOn: [(wake) => registry.audited.add(wake)],
      pass: async (signal) => {
        for (const { peer, audit } of listOwed()) {
          // The job that has differed is still being recorded.
          if (side.jobs.get(audit.job) !== undefined) continue;
          try {
            await this.audit(peer, audit, signal);
          } catch (error) {
            if (!(error instanceof RepeatPostponedError)) throw error;
            this.postponedSince ??= side.clock.monotonic();
            side.logger.info({ reason: error.message }, "postponed the check of a volunteer's results");
            return POSTPONED_MS;
          }
          this.postponedSince = undefined;
          await registry.update(peer, ({ audits = [] }) => ({ audits: audits.filter((one) => one !== audit) }));
        }
        return listOwed().length > 0 ? RETRY_MS : 'idle';
      },
    });
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  erase(account: string): void {
    if (this.current?.account === account) this.current.unwanted.abort();
  }

  private get isOverdue(): boolean {
    return this.deps.side.clock.monotonic() - (this.postponedSince ?? Infinity) > POSTPONED_MS_MAX;
  }

  private async audit(peer: string, audit: OwedAudit, signal: AbortSignal): Promise<void> {
    const { registry, warnings, side } = this.deps;
    const results: AcceptedResult[] = [];
    for await (const result of warnings.listUnchecked(peer))
      if ((result.run?.tool ?? (await this.findToolKey(result))) === audit.tool) results.push(result);
    if (results.length === 0 || (await this.isExplained(peer, audit, signal))) return;
    for (const result of results) {
      // A suspension warns all owners at once, and a tool that stays at nodes depends on its machine.
      if (registry.get(peer)?.standing === 'suspended' || registry.tool(audit.tool).state === 'unfit') return;
      const fault = await this.findFault(result, audit.tool, signal).catch((error: unknown) => {
        signal.throwIfAborted();
        if (error instanceof RepeatPostponedError) throw error;
        return `it could not be checked: ${describeError(error)}`;
      });
      if (!this.isOverdue) this.postponedSince = undefined;
      if (fault !== undefined)
        side.logger.warn({ job: result.job, volunteer: registry.get(peer)?.name, fault }, 'a result may be wrong');
      await warnings.settle(peer, result, fault === undefined ? 'confirmed' : 'suspect');
    }
  }

  /** 0.5.0 did not note the tool of a result. */
  private async findToolKey(result: AcceptedResult): Promise<string | undefined> {
    const { log, jobs } = this.deps.side;
    const job = jobs.isHome(result.account) ? (await log.view(result.account)).get('job', result.job) : undefined;
    return job && getCheckedToolKey(job);
  }

  /** Whether the job that has differed turns out to vary at this node too. If it cannot run again, the strike stands. */
  private async isExplained(peer: string, audit: OwedAudit, signal: AbortSignal): Promise<boolean> {
    const { tool, part, options } = audit;
    try {
      const { view, job, recorded } = await this.open(audit, this.deps.machine());
      for (let runs = this.confirmations.get(audit) ?? 0; runs < CONFIRMING_RUNS; runs++) {
        const { different } = await compareJobResults(
          this.deps,
          recorded,
          await this.repeat(view, job, signal),
          signal,
        );
        this.confirmations.set(audit, runs + 1);
        this.postponedSince = undefined;
        if (!different.includes(part)) continue;
        const finding = { is: 'explained', isConfirmed: false, varyingParts: different, options } as const;
        await this.deps.registry.addFinding({ peer, tool }, finding);
        return true;
      }
    } catch (error) {
      signal.throwIfAborted();
      if (error instanceof RepeatPostponedError) throw error;
      this.deps.side.logger.info({ job: audit.job, reason: describeError(error) }, 'could not confirm a difference');
    }
    return false;
  }

  /** @throws If the result cannot be checked */
  private async findFault(result: AcceptedResult, tool: string, signal: AbortSignal): Promise<string | undefined> {
    const { view, job, recorded } = await this.open(result, result.run ?? { folders: [] });
    if (result.run && result.run.inputsDigest !== computeInputsDigest(view, job.params))
      throw new Error('an input was renamed or edited');
    if (getCheckedToolKey(job) !== tool || this.deps.side.needs.lackOf(view, job))
      throw new Error('this node no longer has its tool or reference data');
    const compare = (one: ComparedRun, other: ComparedRun) => compareJobResults(this.deps, one, other, signal);
    const first = await this.repeat(view, job, signal);
    const withFirst = await compare(recorded, first);
    if (withFirst.different.length === 0) return undefined;
    const second = await this.repeat(view, job, signal);
    const [withSecond, betweenOwn] = [await compare(recorded, second), await compare(first, second)];
    const stable = listStableDifferences({ withFirst, withSecond, betweenOwn });
    const [part] = listUnexplainedParts(this.deps.registry.tool(tool), stable, digestJobOptions(job));
    if (part !== undefined) return `it differs in ${part}`;
    if (withSecond.different.length > 0 && withFirst.same.length === 0) throw new Error('its result varies');
    return undefined;
  }

  private async open({ account, job: id }: { account: string; job: string }, { folders, host }: RunMachine) {
    const { log, jobs } = this.deps.side;
    if (!jobs.isHome(account)) throw new Error("this node is not its owner's home");
    const view = await log.view(account);
    const job = view.get('job', id);
    if (job?.outcome?.state !== 'ok') throw new Error('it has no result any more');
    return { view, job, recorded: { outcome: { ...job.outcome, id }, folders, host } };
  }

  private async repeat(view: AccountView, job: JobRecord, stopped: AbortSignal): Promise<ComparedRun> {
    const { side, machine, isLeaving } = this.deps;
    if (isLeaving()) throw new Error('this node is leaving');
    if (this.isOverdue) throw new Error('this node could not run it for a day');
    if (listJobInputDatasets(view, job).some(({ dataset }) => !dataset || dataset.purged))
      throw new Error('an input was purged');
    const unwanted = new AbortController();
    this.current = { account: view.account, unwanted };
    const outcome = await side.dispatcher.repeats.run(view, job, AbortSignal.any([stopped, unwanted.signal]));
    if (outcome.state !== 'ok') throw new Error('it has failed at this node');
    return { outcome, ...machine() };
  }
}
