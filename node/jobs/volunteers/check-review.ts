/**
 * Compares this node's run of a job with a volunteer's. After a difference, the machine is probed and both sides run
 * the job again. verdicts.ts decides what follows. The job itself always gets the node's result.
 */

import type { JobOutcome } from '../../../protocol/account/entries.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import type { BackgroundTasks } from '../../../protocol/runtime/lifecycle.js';
import { raceWithAbortSignal, waitAtMost } from '../../../protocol/runtime/waiting/deadline.js';
import { createDeferred } from '../../../protocol/runtime/waiting/deferred.js';
import { shrinkOutcomeToFit } from '../../data/datasets/outcome-size.js';
import type { CheckClaim } from '../dispatch/delegated-runs.js';
import type { JobPoolSide } from '../lending/job-side.js';
import type { VolunteerCheck } from '../queue/queue.js';
import type { TrackedJob } from '../queue/tracked.js';
import { type ComparedRun, compareJobResults, type RunMachine } from '../rules/result-comparison.js';
import { buildOfferedJob } from './assignment.js';
import type { VolunteerProbes } from './probes.js';
import { digestJobOptions, type VolunteerRegistry } from './registry.js';
import type { VolunteerTrials } from './trials.js';
import { type CheckFinding, EMPTINESS_SUFFIX, listStableDifferences, listUnexplainedParts } from './verdicts.js';

/** How long a job that has its result waits for a volunteer, only to be able to show a verdict. */
export const VERDICT_WAIT_MS = 10_000;

type Verdict = 'passed' | 'inconclusive' | 'failed';
type ComparableCheck = VolunteerCheck & { theirs: ComparedRun };

interface Repetition {
  ended: Promise<void>;
  result: ComparedRun | undefined;
  unwanted: AbortController;
}

export interface CheckReviewDeps {
  side: JobPoolSide;
  registry: VolunteerRegistry;
  probes: VolunteerProbes;
  trials: Pick<VolunteerTrials, 'run'>;
  blobs: Pick<BlobStore, 'read'>;
  background: BackgroundTasks;
  /** Describes this node's machine. */
  machine(): RunMachine;
}

export class CheckReview {
  /** Saving an outcome may fail and be repeated, which must not count its check twice. */
  private readonly verdicts = new WeakMap<TrackedJob, Verdict>();
  /** The volunteers' repetitions that wait for this node's second run. */
  private readonly repetitions = new WeakMap<TrackedJob, Repetition>();

  constructor(private readonly deps: CheckReviewDeps) {}

  /** Returns the outcome to record for this node's run, or undefined if the job must run once more. */
  async review(claim: CheckClaim & { check: ComparableCheck }, outcome: JobOutcome): Promise<JobOutcome | undefined> {
    const { item, check } = claim;
    const own = { outcome, ...this.deps.machine() };
    // After a crash, the first run may be found and finished a second time.
    const first = check.ours?.outcome.startedAt === outcome.startedAt ? undefined : check.ours;
    // A second run that fails has no say, but the first one's result stands.
    if (outcome.state !== 'ok')
      return first ? label({ ...first.outcome, attempt: outcome.attempt }, check, 'inconclusive') : outcome;
    // The user may have renamed an input, or a rule may have given this run other resources.
    const { digests, metrics } = outcome;
    if (digests?.inputs !== check.inputsDigest || metrics?.galaxy_slots !== Math.ceil(check.resources.cores))
      return label(outcome, check, 'inconclusive');
    const verdict =
      this.verdicts.get(item) ??
      (await (first ? this.judgeSecond(item, check, first, own) : this.judgeFirst(item, check, own)));
    if (verdict === undefined && (await claim.repeat({ ...check, ours: own }))) {
      this.startRepetition(item, check);
      return undefined;
    }
    this.verdicts.set(item, verdict ?? 'inconclusive');
    return label(outcome, check, verdict ?? 'inconclusive');
  }

  /** Ends a repetition that no verdict waits for. */
  forget(item: TrackedJob): void {
    this.repetitions.get(item)?.unwanted.abort();
    this.repetitions.delete(item);
  }

  /** Returns undefined if further runs are needed. */
  private async judgeFirst(item: TrackedJob, check: ComparableCheck, own: ComparedRun): Promise<Verdict | undefined> {
    const { registry, probes } = this.deps;
    const compared = await this.compare(item, check.theirs, own);
    if (compared === undefined) return 'inconclusive';
    const isEqual = compared.different.length === 0;
    if (!isEqual) {
      await registry.update(check.peer, () => ({ isProbed: false }));
      probes.startIfDue(check.peer);
    }
    const options = await this.digestOptions(item);
    const [part] = listUnexplainedParts(registry.tool(check.tool), compared.different, options);
    if (part !== undefined) {
      await registry.addFinding(check, { is: 'doubt', part, options });
      return undefined;
    }
    const isConfirmed = isEqual || compared.same.length > 0;
    await this.conclude(check, { is: 'explained', isConfirmed, varyingParts: [], options });
    return isEqual ? 'passed' : 'inconclusive';
  }

  private async judgeSecond(
    item: TrackedJob,
    check: ComparableCheck,
    first: ComparedRun,
    second: ComparedRun,
  ): Promise<Verdict> {
    const { side, registry, background } = this.deps;
    const withFirst = await this.compare(item, check.theirs, first);
    const withSecond = await this.compare(item, check.theirs, second);
    const betweenOwn = await this.compare(item, first, second);
    if (!withFirst || !withSecond || !betweenOwn) return 'inconclusive';
    const stable = listStableDifferences({ withFirst, withSecond, betweenOwn });
    const options = await this.digestOptions(item);
    const parts = listUnexplainedParts(registry.tool(check.tool), stable, options);
    const [firstPart] = parts;
    if (firstPart === undefined) {
      const isEqual = withSecond.different.length === 0;
      const isConfirmed = isEqual || withFirst.same.length > 0;
      await this.conclude(check, { is: 'explained', isConfirmed, varyingParts: betweenOwn.different, options });
      return isEqual ? 'passed' : 'inconclusive';
    }
    // A restart loses the repetition. From here on, it may outlast its job.
    const repetition = this.startRepetition(item, check);
    this.repetitions.delete(item);
    const judged = createDeferred();
    background.run("judging a volunteer's repetition", async (signal) => {
      await raceWithAbortSignal(repetition.ended, signal);
      const compared = repetition.result && (await this.compare(item, repetition.result, second));
      const again = new Set(compared?.different);
      const part = parts.find((one) => again.has(one));
      // The audit is stored first, so that no crash leaves a strike without it.
      if (part !== undefined)
        await registry.oweAudit(check.peer, { tool: check.tool, account: item.account, job: item.job, options, part });
      await this.conclude(check, {
        is: part === undefined ? 'difference' : 'strike',
        part: part ?? firstPart,
        options,
      });
      judged.end();
    });
    await waitAtMost(
      side.clock,
      VERDICT_WAIT_MS,
      raceWithAbortSignal(judged.ended, background.signal).catch(() => {}),
    );
    return registry.get(check.peer)?.standing === 'suspended' ? 'failed' : 'inconclusive';
  }

  private startRepetition(item: TrackedJob, { peer, name, inputsDigest }: VolunteerCheck): Repetition {
    const { side, registry, probes, trials, background } = this.deps;
    const known = this.repetitions.get(item);
    if (known !== undefined) return known;
    const { ended, end } = createDeferred();
    const unwanted = new AbortController();
    const repetition: Repetition = { ended, result: undefined, unwanted };
    this.repetitions.set(item, repetition);
    background.run('repeating a job on a volunteer', async (stopped) => {
      const abort = () => unwanted.abort();
      stopped.addEventListener('abort', abort);
      try {
        const job = await buildOfferedJob(side, item);
        await probes.untilEnded(peer);
        if ('why' in job || job.inputsDigest !== inputsDigest || registry.get(peer)?.standing !== 'active') return;
        unwanted.signal.throwIfAborted();
        repetition.result = await trials.run(peer, { ...job, name, item, attempt: item.attempt + 1 }, unwanted.signal);
      } catch (error) {
        if (!unwanted.signal.aborted) throw error;
      } finally {
        stopped.removeEventListener('abort', abort);
        end();
      }
    });
    return repetition;
  }

  private async digestOptions(item: TrackedJob): Promise<string | undefined> {
    const job = (await this.deps.side.jobs.viewOf(item)).get('job', item.job);
    return job && digestJobOptions(job);
  }

  private async conclude(check: VolunteerCheck, finding: CheckFinding): Promise<void> {
    const { registry } = this.deps;
    await registry.addFinding(check, finding);
    await registry.update(check.peer, ({ checks, hasPassed }) => ({
      checks: checks + 1,
      isCheckOwed: false,
      // After an unexplained difference, the machine must prove itself again, with any tool.
      hasPassed: finding.is === 'explained' && (hasPassed || finding.isConfirmed),
    }));
  }

  /** Returns undefined if a file is gone or unreadable. */
  private async compare({ job }: TrackedJob, one: ComparedRun, other: ComparedRun) {
    const { background, logger } = this.deps.side;
    const compared = await compareJobResults(this.deps, one, other, background.signal).catch((err: unknown) => {
      if (!isDomainError(err)) throw err;
      logger.warn({ job, err }, "failed to compare a volunteer's result");
      return undefined;
    });
    const isEmpty = ({ outcome }: ComparedRun, name: string) => outcome.outputs[name]?.size === 0;
    for (const name of Object.keys(one.outcome.outputs))
      if (isEmpty(one, name) !== isEmpty(other, name))
        compared?.different.push(`output ${JSON.stringify(name)}${EMPTINESS_SUFFIX}`);
    return compared;
  }
}

function label(outcome: JobOutcome, { name }: VolunteerCheck, verdict: Verdict): JobOutcome {
  return shrinkOutcomeToFit({ ...outcome, metrics: { ...outcome.metrics, volunteer: name, volunteer_check: verdict } });
}
